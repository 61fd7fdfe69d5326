//go:build full

package main

import "testing"

// With 30 ticks, a master dies at each of runCronLine's offsets, from 0 to 29 ms.
func TestFullCronLineRunsOncePerTickAndIsSilent(t *testing.T) {
	const ticks = 30
	runCronLine(t, startMasters(t, 5), ticks)
}
