//go:build full

package model

import (
	"fmt"
	"testing"
)

// These tests repeat the searches of the other files with larger bounds. In a list of clients, R is
// a reader, W is a writer, and O is a reader that does not mark its entry.

func TestFullLeaseHasOneHolder(t *testing.T) {
	requireSafe(t, newLease(leaseBounds{clients: 3, ttl: 3}, noLeaseDefect))
}

func TestFullRejoinDelayKeepsOneHolder(t *testing.T) {
	for _, b := range []leaseBounds{{clients: 3, ttl: 2}, {clients: 2, ttl: 3}} {
		t.Run(b.String(), func(t *testing.T) {
			delay := uint8(b.ttl)
			requireSafe(t, newRejoin(b, delay, noLeaseDefect))
		})
	}
}

func TestFullTokensAreUniqueAndOrdered(t *testing.T) {
	requireSafe(t, newTokens(tokenBounds{clients: 2, maxCounter: 4, maxSpare: 1}, noTokenDefect)) // two tokens each

	// With three clients and a counter of 3, the states would need more than 6 GB.
	requireSafe(t, newTokens(tokenBounds{clients: 3, maxCounter: 2}, noTokenDefect))
}

func TestFullTokensStayOrderedDespiteFaultyMasters(t *testing.T) {
	const largestCounter = 3
	for _, c := range tolerated {
		t.Run(c.String(), func(t *testing.T) { requireSafe(t, newFaultyTokens(c, largestCounter)) })
	}
}

func TestFullSharedLockKeepsBothGuarantees(t *testing.T) {
	tests := []sharingRules{
		{clients: "RW", maxCounter: 3},
		{clients: "RWW", maxCounter: 2},
		{clients: "RRW", maxCounter: 2},
	}
	for _, leases := range []bool{true, false} {
		for _, rules := range tests {
			rules.leases = leases
			t.Run(fmt.Sprintf("%s, leases=%t", rules.clients, leases), func(t *testing.T) {
				requireSafe(t, newSharing(rules))
			})
		}
	}
}

func TestFullSkipKeepsBothGuarantees(t *testing.T) {
	tests := []sharingRules{
		{clients: "RW", maxCounter: skipBound + 1},
		{clients: "RR", maxCounter: skipBound},
		{clients: "RO", maxCounter: skipBound},
	}
	for _, leases := range []bool{true, false} {
		for _, rules := range tests {
			rules.leases = leases
			t.Run(fmt.Sprintf("%s, leases=%t", rules.clients, leases), func(t *testing.T) {
				requireSafe(t, newSkipping(rules))
			})
		}
	}
}
