package soak

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/live/agent"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
)

// A kind defines how to plan, inject and undo one type of fault.
type kind struct {
	name          string
	fault         chaos.FaultKind
	targetsMaster bool
	in            phase
	weight        int                       // relative probability of being chosen
	needsVolatile bool                      // requires a master without persistence
	plan          func(p planner, f *Fault) // fills in the fault's parameters

	inject func(r *runner, f Fault) (proof string, err error)
	undo   func(r *runner, f Fault) error // called after f.For; nil if there is nothing to undo

	// verify is called after undo, for a fault whose effect shows only then. It is usually nil.
	verify func(r *runner, f Fault) (proof string, err error)

	undoAlways    bool // call undo even if inject failed
	outlivesLease bool // makes a lease expire while its holder is about to write
}

// kinds returns all fault kinds. Two are deliberately omitted: a persistently slow client clock,
// because no lease survives it and tokens do not depend on it; and a master losing only its last
// second of writes, because total data loss is worse.
func kinds() []kind {
	return []kind{
		clientStopped, holderStopped, clientKilled, clientClockStepped,
		writeHeld, partition, oneWayCut, packetsDelayed, replyLost,
		masterPaused, masterRestarted, masterRestartedEmpty, masterClockStepped,
	}
}

func kindOf(f Fault) kind {
	all := kinds()
	return all[slices.IndexFunc(all, func(k kind) bool { return k.name == f.Kind })]
}

func (r *runner) client(f Fault) *agent.Client { return r.clients[f.Client-1] }

// master returns the first master that f affects. Masters are named "A", "B" and so on.
func (r *runner) master(f Fault) *masters.Master {
	return r.masters[f.Masters[0][0]-'A']
}

func continueClient(r *runner, f Fault) error {
	_, err := r.client(f).Continue()
	return err
}

var clientStopped = kind{
	name:   "client stopped",
	fault:  chaos.FaultPause,
	weight: 3,
	plan:   func(p planner, f *Fault) { f.For = p.between(p.ttl/5, 4*p.ttl) },
	inject: func(r *runner, f Fault) (string, error) { return r.client(f).Stop() },
	undo:   continueClient,
}

// holderStopped suspends a client for longer than its lease at the most dangerous point: after its
// last check of the lock.
var holderStopped = kind{
	name:          "holder stopped past its lease",
	fault:         chaos.FaultPause,
	weight:        4,
	outlivesLease: true,
	plan: func(p planner, f *Fault) {
		f.For = p.between(p.ttl*6/5, 4*p.ttl)
		f.Point = chaos.BeforeWrite
		if p.IntN(4) == 0 {
			f.Point = chaos.FirstAnswer
		}
	},
	inject: func(r *runner, f Fault) (string, error) { return r.client(f).StopAt(f.Point) },
	undo:   continueClient,
}

var clientKilled = kind{
	name:   "client killed",
	fault:  chaos.FaultKill,
	weight: 2,
	plan:   func(p planner, f *Fault) { f.For = p.between(0, p.ttl) },
	inject: func(r *runner, f Fault) (string, error) {
		// If the client has given up, record that now, while it can still report it.
		if err := r.restartWorkload(f.Client); err != nil {
			return "", err
		}
		return r.client(f).Die()
	},
	undo: func(r *runner, f Fault) error {
		if err := r.client(f).Close(); err != nil {
			return err
		}
		return r.startClient(f.Client)
	},
}

var clientClockStepped = kind{
	name:       "client clock shifted",
	fault:      chaos.FaultClock,
	weight:     3,
	in:         clockPhase,
	undoAlways: true,
	plan: func(p planner, f *Fault) {
		f.For = p.between(p.ttl, 6*p.ttl)
		f.Amount = p.forwardOrBack(p.between(p.ttl/2, 2*p.ttl))
	},
	inject: func(r *runner, f Fault) (string, error) { return r.client(f).StepClock(f.Amount) },
	undo: func(r *runner, f Fault) error {
		_, err := r.client(f).StepClock(-f.Amount)
		return err
	},
}

var writeHeld = kind{
	name:          "write held up",
	fault:         chaos.FaultPacket,
	weight:        3,
	undoAlways:    true,
	outlivesLease: true,
	plan:          func(p planner, f *Fault) { f.For = p.between(p.ttl*6/5, 4*p.ttl) },
	inject:        func(r *runner, f Fault) (string, error) { return r.client(f).HoldWrite() },
	undo: func(r *runner, f Fault) error {
		err := r.client(f).ReleaseWrite()
		// Count the write, since an interrupted soak ignores errors but still reaches a verdict.
		if err != nil {
			r.journal.count(func(c *Counts) { c.InFlight++ })
		}
		return err
	},
}

var partition = kind{
	name:       "client cut off",
	fault:      chaos.FaultPartition,
	weight:     2,
	undoAlways: true,
	plan: func(p planner, f *Fault) {
		f.Masters = p.someMasters(len(p.all))
		f.For = p.between(p.ttl/5, 4*p.ttl)
	},
	inject: func(r *runner, f Fault) (string, error) { return r.client(f).Partition(f.Masters...) },
	undo: func(r *runner, f Fault) error {
		r.client(f).Heal(f.Masters...)
		return nil
	},
}

var oneWayCut = kind{
	name:       "client cut off one way",
	fault:      chaos.FaultPartition,
	weight:     2,
	undoAlways: true,
	plan: func(p planner, f *Fault) {
		f.Masters = p.someMasters(len(p.all)/2 + 1)
		f.For = p.between(p.ttl/5, 4*p.ttl)
		f.Direction = proxy.Direction(p.IntN(2))
	},
	inject: func(r *runner, f Fault) (string, error) { return r.client(f).Drop(f.Direction, f.Masters...) },
	undo: func(r *runner, f Fault) error {
		r.client(f).EndDrop(f.Direction, f.Masters...)
		return nil
	},
}

var packetsDelayed = kind{
	name:       "packets delayed",
	fault:      chaos.FaultPacket,
	weight:     2,
	undoAlways: true,
	plan: func(p planner, f *Fault) {
		f.Masters = p.someMasters(len(p.all))
		f.For = p.between(p.ttl, 6*p.ttl)
		f.Amount = p.between(p.ttl/50, maxDelay(p.ttl)) // in each direction
	},
	inject: func(r *runner, f Fault) (string, error) { return r.client(f).Delay(f.Amount, f.Masters...) },
	undo: func(r *runner, f Fault) error {
		r.client(f).Delay(0, f.Masters...)
		return nil
	},
}

// maxDelay returns the maximum one-way packet delay.
func maxDelay(ttl time.Duration) time.Duration { return ttl / 4 }

var replyLost = kind{
	name:   "reply lost",
	fault:  chaos.FaultPacket,
	weight: 2,
	plan:   func(p planner, f *Fault) { f.Masters = p.someMasters(1) },
	inject: func(r *runner, f Fault) (string, error) { return r.client(f).LoseNextReply(f.Masters[0]) },
}

var masterPaused = kind{
	name:          "master hangs",
	fault:         chaos.FaultPause,
	targetsMaster: true,
	weight:        2,
	plan: func(p planner, f *Fault) {
		f.Masters = p.someMasters(1)
		f.For = p.between(p.ttl/5, 4*p.ttl)
	},
	inject: func(r *runner, f Fault) (string, error) { return r.master(f).Pause(r.ctx) },
	undo:   func(r *runner, f Fault) error { return r.master(f).Resume(r.ctx) },
}

var masterRestarted = kind{
	name:          "master restarted with its data",
	fault:         chaos.FaultRestart,
	targetsMaster: true,
	weight:        2,
	plan: func(p planner, f *Fault) {
		f.Masters = p.oneOf(p.durable)
		f.For = p.between(0, 2*p.ttl)
	},
	inject: killMaster,
	undo:   restartMaster,
	verify: func(r *runner, f Fault) (string, error) { return r.checkMarker(f, true) },
}

// masterRestartedEmpty wipes one master at a time. Tokens would survive even total data loss,
// provided that every clock is ahead of the largest token.
var masterRestartedEmpty = kind{
	name:          "master restarted empty",
	fault:         chaos.FaultDataLoss,
	targetsMaster: true,
	in:            dataLossPhase,
	weight:        3,
	needsVolatile: true,
	plan: func(p planner, f *Fault) {
		f.Masters = p.oneOf(p.volatile)
		f.For = p.between(0, 2*p.ttl)
	},
	inject: killMaster,
	undo:   restartMaster,
	verify: func(r *runner, f Fault) (string, error) { return r.checkMarker(f, false) },
}

// masterClockStepped makes locks expire early. The step is too small to expire token counters,
// which live for ten minutes.
var masterClockStepped = kind{
	name:          "master clock stepped forward",
	fault:         chaos.FaultClock,
	targetsMaster: true,
	in:            clockPhase,
	weight:        2,
	plan: func(p planner, f *Fault) {
		f.Masters = p.someMasters(1)
		f.For = p.between(p.ttl/5, 4*p.ttl)
		f.Amount = p.between(p.ttl/2, 3*p.ttl)
	},
	inject: func(r *runner, f Fault) (string, error) {
		step, err := r.master(f).StepClock(r.ctx, f.Amount)
		return "Redis " + step.String(), err
	},
	undo: func(r *runner, f Fault) error {
		for r.ctx.Err() == nil {
			_, err := r.master(f).StepClock(r.ctx, -f.Amount)
			// Verification can fail on a busy machine. Retry, as the clock must not stay skewed.
			if !errors.Is(err, masters.ErrNoEffect) {
				return err
			}
		}
		return context.Cause(r.ctx)
	},
}

// marker returns the key that shows whether a master's data survived a restart. The lock's own keys
// cannot show that, because clients may recreate them immediately.
func (r *runner) marker() string { return r.config.Pool.Lock() + ":marker" }

// killMaster sets the marker on a master and then kills the master.
func killMaster(r *runner, f Fault) (proof string, err error) {
	m := r.master(f)
	if err := m.Client().Set(r.ctx, r.marker(), 1, 0).Err(); err != nil {
		return "", masters.NoEffect("master %s is not responding: %w", m.Name(), err)
	}
	return "it is down", m.Kill(r.ctx)
}

func restartMaster(r *runner, f Fault) error { return r.master(f).Restart(r.ctx) }

// checkMarker verifies that a restarted master has kept its data, or lost it if keepsData is false.
func (r *runner) checkMarker(f Fault, keepsData bool) (proof string, err error) {
	m := r.master(f)
	found, err := m.Client().Exists(r.ctx, r.marker()).Result()
	if err != nil {
		return "", masters.NoEffect("master %s is not responding after its restart: %w", m.Name(), err)
	}
	proof = "it lost its data"
	if found > 0 {
		proof = "it kept its data"
	}
	if (found > 0) != keepsData {
		return "", masters.NoEffect("%s", proof)
	}
	return proof, nil
}
