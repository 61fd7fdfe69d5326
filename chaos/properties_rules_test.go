//go:build unix && !race

package chaos_test

// This file defines the rules that the properties check, and reports their violations.
//
// A stall is a delay caused by a busy machine. A run's story is its history in plain English.

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/check"
)

// A rule is a requirement on a run, worded for the failure message.
type rule string

const (
	none rule = ""

	// These rules concern how a client computes its lease.
	needsMajority        rule = "A valid lease is exclusive, so a holder must have its key on a majority of the masters."
	subtractsElapsedTime rule = "A valid lease is exclusive, so it must last at most the TTL minus the elapsed time since its request."
	allowsForDrift       rule = "A valid lease is exclusive, so the client must shorten it by the allowed clock drift."
	noExpiredGrant       rule = "An expired lease must not be granted, so the client must refuse replies that come too late."
	noOverlongLease      rule = "No client may rely on a lease for longer than the TTL minus the drift, counted from its request."

	// These rules concern the clients, the masters and the guard together.
	oneHolder          rule = "Only one client may hold the lock at a time."
	keysOutlastLease   rule = "A valid lease is exclusive, so a majority of the masters must keep the holder's key until it expires."
	keysStay           rule = "While a lease is valid, a master that has the holder's key must keep it, unless a fault hits that master."
	tokensGrow         rule = "Each holder must get a larger token than all earlier holders."
	tokensFollowClocks rule = "While all clocks are correct, no writer's token may be ahead of them."
	noLostUpdate       rule = "The guard must not accept a stale write, or lose an update."
	noNeedlessRefusal  rule = "The guard may refuse a client only after another client has acquired the lock."
	clientsFinish      rule = "A free lock must be granted, and its holder must be able to finish its work."
	scriptAgrees       rule = "The Lua script and the simulation must agree after every step."
)

// violatedIf ends a running script with a violation of the rule, if seen is true.
func (r rule) violatedIf(world *chaos.Script, seen bool) {
	world.BlameIf(seen, chaos.Mistake{What: string(r)})
}

// safetyViolation returns a violated rule that no stall can explain, even if the run is incomplete.
func (r run) safetyViolation() rule {
	v, mistake := r.Verdict, r.History.Mistake()
	switch {
	case mistake != nil && !mistake.Liveness:
		return rule(mistake.What) // violatedIf stores the rule here
	case v.TokenFaults > 0:
		return tokensGrow
	case r.guard == fencing && v.Corruptions+v.Repeated > 0:
		return noLostUpdate
	}
	return none
}

// violation returns the first rule that the run violates, or none. With fencing, two holders are
// allowed if a fault explains them.
func (r run) violation() rule {
	if violated := r.safetyViolation(); violated != none {
		return violated
	}

	switch v := r.Verdict; {
	case r.guard == noFencing && v.Overlaps > 0:
		return oneHolder
	case v.Corruptions > 0 || v.Repeated > 0:
		return noLostUpdate
	// A guard that refused every client would pass the other rules.
	case v.Refusals > 0 && v.Overlaps == 0:
		return noNeedlessRefusal
	case v.Outcome != chaos.Holds || r.Err != nil:
		return clientsFinish
	}
	return none
}

// requireHolds fails the test with a shrunk counterexample if a run on servers violates a rule.
func requireHolds(t *testing.T, runs ...run) {
	t.Helper()
	for _, r := range runs {
		if violated := r.violation(); violated != none {
			fail(t, violated, shrinkOnServers(t, r, violated))
		}
	}
}

// requireRule fails the test with the rule and the runs' stories unless ok is true.
func requireRule(t *testing.T, ok bool, want rule, runs ...run) {
	t.Helper()
	if !ok {
		fail(t, want, runs...)
	}
}

// fail stops the test. It prints the violated rule, the runs' stories, and a command that
// reproduces the failure.
func fail(t *testing.T, violated rule, runs ...run) {
	t.Helper()
	if violated == scriptAgrees { // either of the two runs can be the wrong one
		runs = append(runs, *runs[0].simulated)
	}

	var text strings.Builder
	for _, r := range runs {
		if violated == tokensGrow {
			r.History = untilBadToken(r.History)
		}
		fmt.Fprintf(&text, "%s:\n%s", r.setting(), r.story())
		if r.Err != nil {
			fmt.Fprintf(&text, "%s=> The run stops here: %v.\n", indent, r.Err)
		}
		if testing.Verbose() {
			t.Logf("all events:\n%v", r.History)
		}
	}
	t.Fatalf("VIOLATED: %s\n%sTo reproduce: %s", violated, &text, reproduceCommand())
}

// untilBadToken truncates the history after the first repeated or decreasing token.
func untilBadToken(h chaos.History) chaos.History {
	for end := range h {
		if check.Judge(h[:end], check.Criteria{}).TokenFaults > 0 {
			return h[:end]
		}
	}
	return h
}
