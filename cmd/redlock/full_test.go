//go:build full && unix

package main

import "testing"

// These tests repeat those of run_faults_test.go with more processes.

func TestFullRunRespectsItsSlotsUnderFaults(t *testing.T) {
	runContention(t, contentionConfig{processes: 50, slots: 3, flags: []string{"--slots=3"}})
}

func TestFullRunKeepsWritersAloneUnderFaults(t *testing.T) {
	runContention(t, contentionConfig{processes: 50, slots: 1, flags: []string{asReader, asReader, asReader, asWriter}})
}
