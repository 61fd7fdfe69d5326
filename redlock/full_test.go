//go:build full

package redlock_test

import "testing"

func TestFullCloseLeavesNothingRunning(t *testing.T) { closeDuringCalls(t, 20) }

func TestFullAcquireNeedsOnlyOneGoroutinePerWaiter(t *testing.T) { countGoroutinesOfWaiters(t, 10_000) }

func TestFullClientWorksWhileScriptsAreFlushed(t *testing.T) { lockWhileScriptsAreFlushed(t, 120) }

func TestFullReleaseIsSentAfterEveryRepair(t *testing.T) { releaseDuringRepairs(t, 1000) }
