//go:build full

package main

import "testing"

func TestFullCronLineRunsOncePerTickAndIsSilent(t *testing.T) { runCronLine(t, 30) }
