// Package compat tests that programs, commands and data of earlier releases work with this version.
// The module internal/suites/api tests the exported names and their types.
//
// Each release has a folder in testdata. To add a release, add a folder with these files. Never edit them to make a test pass.
//
//	commit       where the mixed fleet gets the release's client, and internal/suites/api its API
//	program.go   a program that uses what the release documented
//	sql.go       the same with a database; only some releases have one
//	commands.sh  the same for the commands and their exit statuses; $SENTINEL knows the first master as main
//	flags.txt    each command with all its flags
//	targets.txt  the targets of make
//	keys.txt     keys in the release's format, which the program and the commands find on the masters; the counters are far
//	             ahead of every clock, so that a token cannot exceed them by chance; a word may have Go's escapes
//	files/       guarded files with their folders, which the program and the commands find in their working folder
//	tables/      the table of a fence.Table with its rows, for each database in which it differs from the release before;
//	             internal/suites/sql loads them
//	*.json       files that the release's harness wrote; of a long list, enough elements to have each field
package compat
