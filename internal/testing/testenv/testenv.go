// Package testenv detects what is available on the test machine and keeps tests from reaching other
// hosts.
//
// The entire suite passes with only Go installed. A test that needs anything else requests it
// through this package and is skipped if it is missing. If only part of a test needs a program,
// make that part a subtest.
package testenv

import (
	"fmt"
	"os"
	"testing"
)

// These environment variables control the tests.
const (
	// RequireVar, if set to 1, turns every skip for a missing prerequisite into a failure.
	RequireVar = "QUORUMLOCK_REQUIRE"
	// ServerVar names a Redis or Valkey binary to use instead of the one on PATH.
	ServerVar = "REDLOCK_REDIS_SERVER"
	// skipsVar names a file that collects skip reasons, which go test prints only with -v.
	skipsVar = "QUORUMLOCK_SKIPS"
)

// Missing skips a test because a prerequisite is missing, or fails it if [RequireVar] is set to 1.
func Missing(t testing.TB, reason string) {
	t.Helper()
	if os.Getenv(RequireVar) == "1" {
		t.Fatalf("%s, but %s=1 forbids skipping", reason, RequireVar)
	}
	Impossible(t, reason)
}

// Impossible skips a test even if [RequireVar] is set, because installing a program would not help.
// It adds the reason to the list that make test prints, and prevents go test from reusing the
// package's result.
func Impossible(t testing.TB, reason string) {
	t.Helper()
	preventCaching(t)
	if path := os.Getenv(skipsVar); path != "" {
		file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
		NoError(t, err)
		defer file.Close()
		_, err = fmt.Fprintln(file, reason)
		NoError(t, err)
	}
	t.Skipf("NOT TESTED: %s", reason)
}
