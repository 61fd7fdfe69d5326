//go:build full

package model

import (
	"fmt"
	"testing"
)

// These tests repeat the searches of the other files with larger bounds.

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
	requireSafe(t, newTokens(tokenBounds{clients: 2, counter: 4}, noTokenDefect))

	// With three clients and a counter of 3, the states would need more than 6 GB.
	requireSafe(t, newTokens(tokenBounds{clients: 3, counter: 2}, noTokenDefect))
}

func TestFullTokensStayOrderedDespiteFaultyMasters(t *testing.T) {
	const largestCounter = 3
	for _, c := range tolerated {
		t.Run(c.String(), func(t *testing.T) { requireSafe(t, newFaultyTokens(c, largestCounter)) })
	}
}

func TestFullSharedLockKeepsBothGuarantees(t *testing.T) {
	for _, leases := range []bool{true, false} {
		for clients, counter := range map[string]uint8{"RW": 3, "RWW": 2, "RRW": 2} {
			t.Run(fmt.Sprintf("%s, leases=%t", clients, leases), func(t *testing.T) {
				requireSafe(t, newSharing(sharingRules{clients: clients, counter: counter, leases: leases}))
			})
		}
	}
}

func TestFullSkipKeepsBothGuarantees(t *testing.T) {
	for _, leases := range []bool{true, false} {
		for clients, counter := range map[string]uint8{"RW": skipBound + 1, "RR": skipBound, "RO": skipBound} {
			t.Run(fmt.Sprintf("%s, leases=%t", clients, leases), func(t *testing.T) {
				requireSafe(t, newSkipping(sharingRules{clients: clients, counter: counter, leases: leases}))
			})
		}
	}
}
