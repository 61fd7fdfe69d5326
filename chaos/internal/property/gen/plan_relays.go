package gen

// This file turns other plans into plans with relays, in which one attempt serves several callers of a
// client.

import (
	"time"

	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// WithRelays generates the given plans with the same faults, but each client has several callers, whose
// work is short enough for a relay.
func WithRelays(plans *rapid.Generator[sim.Plan]) *rapid.Generator[sim.Plan] {
	return rapid.Custom(func(t *rapid.T) sim.Plan {
		plan := plans.Draw(t, "plan")
		plan.Callers = rapid.IntRange(3, 6).Draw(t, "callers")
		plan.Rounds = 1
		plan.Work = between(0, 5*time.Millisecond).Draw(t, "short work")
		return plan
	})
}
