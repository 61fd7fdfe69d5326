//go:build full

package model

import "testing"

func TestFullLeaseHasOneHolder(t *testing.T) {
	requireSafe(t, newLease(leaseBounds{clients: 3, ttl: 3}, noLeaseDefect))
}

func TestFullRejoinDelayKeepsOneHolder(t *testing.T) {
	requireSafe(t, newRejoin(leaseBounds{clients: 3, ttl: 2}, 2, noLeaseDefect))
	requireSafe(t, newRejoin(leaseBounds{clients: 2, ttl: 3}, 3, noLeaseDefect))
}

func TestFullTokensAreUniqueAndOrdered(t *testing.T) {
	requireSafe(t, newTokens(tokenBounds{clients: 2, counter: 4}, noTokenDefect))
	requireSafe(t, newTokens(tokenBounds{clients: 3, counter: 2}, noTokenDefect)) // with counter 3, the states need more than 6 GB
}

func TestFullTokensStayOrderedDespiteFaultyMasters(t *testing.T) {
	for _, c := range tolerated {
		requireSafe(t, newFaultyTokens(c, 3))
	}
}

func TestFullSharedLockKeepsBothGuarantees(t *testing.T) {
	for _, leases := range []bool{true, false} {
		for clients, counter := range map[string]uint8{"RW": 3, "RWW": 2, "RRW": 2} {
			requireSafe(t, newSharing(sharingRules{clients: clients, counter: counter, leases: leases}))
		}
	}
}

func TestFullSkipKeepsBothGuarantees(t *testing.T) {
	for _, leases := range []bool{true, false} {
		for clients, counter := range map[string]uint8{"RW": skipBound + 1, "RR": skipBound, "RO": skipBound} {
			requireSafe(t, newSkipping(sharingRules{clients: clients, counter: counter, leases: leases}))
		}
	}
}
