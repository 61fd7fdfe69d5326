// Package property supports the property tests in chaos/properties_test.go and
// chaos/properties_virtual_test.go. Those files state what must hold, and use rapid to search for a
// counterexample. Each case passes through the packages below this one:
//
//	gen       generates the case: a script for two clients, or a plan for the simulation
//	execute   runs it, in the simulation or on real servers
//	rule      checks the run
//	story     describes a counterexample in plain English
//	evidence  prints what the runs have shown
//
// This package connects them to go test. An [Env] holds the flags and the real servers, and fails a
// test with the story of the run that violated a rule.
//
// Only tests may import these packages, because they import rapid and package testing.
package property
