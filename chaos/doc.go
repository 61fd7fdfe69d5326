// Package chaos is plumbing of the chaos harness: it defines the terms with which the harness shows
// where locks break. These terms are schemes, guards, faults, scenarios and histories.
//
// Package schemes has the locks, and package scenarios has the scripts that test them. Package sim searches for failures in virtual
// time. Package live plays scenarios on real masters and client processes. Package check judges the history of a run, and package
// report presents the results.
//
// A lease can always end while its holder is paused. So the lock saves work, and the fencing token, checked by the resource, protects
// data. Scenarios show the first under [NoGuard], and the second under [GuardReadsWrites]. Read properties_test.go first: it
// shows both under random faults.
//
// An outcome is about one run. A lock that holds in every scenario may still break elsewhere.
package chaos
