package main

import (
	"cmp"
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/check"
	"github.com/quorumlock/quorumlock/chaos/sim"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

var properties = []string{exclusion, validity, endurance, tokens, damage, refusals, progress, fairness, economy, tidiness}

const (
	exclusion = "exclusion"
	validity  = "validity"
	endurance = "endurance"
	tokens    = "tokens"
	damage    = "damage"
	refusals  = "refusals"
	progress  = "progress"
	fairness  = "fairness"
	economy   = "economy"
	tidiness  = "tidiness"
)

// The masters, and how many of them a grant needs; as numbers of its own, since a mutant may be wrong about them.
const (
	masterCount = 5
	majority    = 3
)

// A trial is one schedule: what its clients did so far, and the first violation.
type trial struct {
	search  *search
	only    string // the one property to look at; empty: all
	tells   bool   // it prints each event and each reply
	found   *violation
	holds   []*hold // granted, and not released yet
	granted []*hold // in the order in which they were returned

	// Of a search with waiters:
	lock         string
	calls        []*call // under way, the oldest first
	clients      map[string]*watch
	crashed      *watch
	keptAt       time.Duration // when a holder last released the lock without a handover
	blockedUntil time.Duration // by a client that has stopped
	unusedSince  time.Duration // the lock has had room for its next waiter
}

type violation struct{ property, what string }

func (t *trial) violated(property, format string, args ...any) {
	if t.found == nil && (t.only == "" || t.only == property) {
		t.found = &violation{property, fmt.Sprintf(format, args...)}
	}
}

// scheme is redlock's client with the settings of the search, and everything that goes in or out of it watched.
func (t *trial) scheme() chaos.Scheme {
	t.clients = map[string]*watch{}
	return chaos.Scheme{Name: schemeName, Masters: masterCount, Open: func(env chaos.Env) (chaos.Locker, error) {
		w := &watch{trial: t, env: env, direct: transport.NewMasters(env.Masters, env.Clock), rounds: map[*transport.Request]*round{}}
		w.lastAsked = map[time.Duration]*grant{}
		opts := []redlock.Option{
			redlock.WithClock(env.Clock), redlock.WithRandom(env.Random), redlock.WithTTL(cmp.Or(t.search.lease, env.TTL)), redlock.WithOwner("client " + env.Client),
		}
		if t.search.counting {
			opts = append(opts, redlock.WithFenceRetention(0))
		}
		if t.search.rejoin {
			opts = append(opts, redlock.WithRejoinDelay(env.TTL))
		}
		if t.search.timeout > 0 {
			opts = append(opts, redlock.WithMasterTimeout(t.search.timeout))
		}
		if t.search.extend > 0 {
			opts = append(opts, redlock.WithAutoExtend(t.search.extend))
		}
		var err error
		w.client, err = redlock.NewOver(w.masters(), opts...)
		if t.search.errors {
			w.askForBroken()
		}
		if t.search.hasWaiters() {
			t.clients[env.Client] = w
			return &waiter{watch: w}, err
		}
		if t.search.mixed {
			return mixed{w}, err
		}
		return w, err
	}}
}

const schemeName = "redlock"

// note gets each event of the simulation.
func (t *trial) note(e chaos.Event) {
	if t.tells {
		fmt.Println(e)
	}
	stops := e.Kind == chaos.Died || e.Kind == chaos.Began && e.Fault == chaos.FaultPause
	if w := t.clients[e.Actor]; w != nil && stops {
		t.noteStop(w, e.At)
		if e.Kind == chaos.Died {
			t.crashed = w
		}
	}
}

// judge looks at the history of the trial.
func (t *trial) judge(o sim.Outcome) {
	v := o.Verdict
	if v.Corruptions > 0 {
		t.violated(damage, "%d updates lost, %d stale writes accepted", v.LostUpdates, v.StaleWrites)
	}
	if n := check.FalseRejections(o.History); n > 0 {
		t.violated(refusals, "%d refusals of a token that nobody had exceeded", n)
	}
	if v.TokenFaults > 0 {
		t.violated(tokens, "%d grants with a token that is not unique or not larger than before", v.TokenFaults)
	}
	if v.Deadlocks > 0 {
		t.violated(progress, "%d clients waited in vain", v.Deadlocks)
	}
	if idle := check.LongestUnheld(o.History); t.search.idle > 0 && idle > t.search.idle {
		t.violated(progress, "the lock was wanted and free for %v", idle)
	}
}
