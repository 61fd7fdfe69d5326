//go:build full && unix

package main

import "testing"

func TestFullRunRespectsItsSlotsUnderFaults(t *testing.T) {
	runCrowd(t, 50, 3, "--slots=3")
}

func TestFullRunKeepsWritersAloneUnderFaults(t *testing.T) {
	runCrowd(t, 50, 1, asReader, asReader, asReader, asWriter)
}
