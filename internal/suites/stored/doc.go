// Package stored checks that this checkout opens what any release has stored, and that it can share
// locks with the last release.
//
// Each format has a small fixture in testdata. Its name is the commit that first wrote the format,
// followed by what the format is, as in masters/98be830a-revoked.txt. Until a format is
// released, its commit can still change, so its name begins with "unreleased", and the release
// renames it.
//
//	masters/  Redis commands, one per line, whose words may contain the escapes of a Go string
//	files/    a guarded file with the folder that has its token and holder
//	lists/    masters' files, in which $MASTER0 and so on stand for the test's servers
//	results/  the harness's results and stories, with long lists trimmed; chaos/internal/report also checks
//	          that it loads each of their fields
//	plans/    the simulation's plans, one per line
//	sql/      statements, one per line; internal/suites/sql opens them, because it has the drivers
//
// The programs in testdata/job and testdata/redisguard are not fixtures. The mixed fleet builds them with
// both releases.
//
// To add a format, let the commit that introduces it write a sample, and save that in the fitting
// folder. Then add its check to the table in the test of that folder, which fails until you have.
// A fixture must not age, so give its keys a lease of an hour, and move each token and deadline to
// the 23rd century: 8000000000000000 in microseconds.
//
// Never edit or delete a fixture to make a test pass. If a format needs a migration, its check runs
// the migration first.
package stored
