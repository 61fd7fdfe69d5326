// Package harness runs make chaos and make properties as a user does. They are tests, and not steps of make
// test-all, so that go test repeats them only after a change that can affect them.
package harness
