package main

import (
	"cmp"
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
	"github.com/quorumlock/quorumlock/internal/inject"
	"github.com/quorumlock/quorumlock/internal/testhook"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

var properties = []string{
	exclusion, validity, endurance, tokens, damage, refusals, progress, fairness, economy, tidiness,
}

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

// The number of masters and the number needed for a grant. They are hard-coded because a mutant may
// compute them incorrectly.
const (
	masterCount = 5
	majority    = 3
)

// A trial is one run of a schedule. It records what the clients have done and the first violation.
type trial struct {
	search  *search
	only    string // the only property to check; empty means all
	verbose bool   // print every event and reply
	found   *violation
	holds   []*hold // locks granted and not yet released
	granted []*hold // all locks, in the order they were returned

	// The remaining fields are used only in searches with waiters.
	lock         string
	calls        []*call // calls in progress, oldest first
	clients      map[string]*watch
	crashed      *watch
	keptAt       time.Duration // when a holder last released the lock without a handover
	blockedUntil time.Duration // a stopped client may block the lock until this time
	unusedSince  time.Duration // when the lock became available to its next waiter
}

type violation struct{ property, what string }

// violated records a violation of property, unless it is filtered out or one was already found.
func (t *trial) violated(property, format string, args ...any) {
	if t.found == nil && (t.only == "" || t.only == property) {
		t.found = &violation{property, fmt.Sprintf(format, args...)}
	}
}

// scheme returns a redlock client configured for the search, with all its inputs and outputs
// monitored.
func (t *trial) scheme() chaos.Scheme {
	t.clients = map[string]*watch{}
	return chaos.Scheme{Name: schemeName, Masters: masterCount, Open: func(env chaos.Env) (chaos.Locker, error) {
		w := &watch{
			trial:     t,
			env:       env,
			direct:    transport.NewMasters(env.Masters, env.Clock),
			rounds:    map[*transport.Request]*round{},
			lastAsked: map[time.Duration]*grant{},
		}
		opts := []redlock.Option{
			redlock.WithClock(env.Clock),
			inject.WithRandom(env.Random),
			redlock.WithTTL(cmp.Or(t.search.lease, env.TTL)),
			redlock.WithOwner("client " + env.Client),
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
		w.client, err = inject.NewOver(w.masters(), opts...)
		if t.search.limit > 0 && err == nil {
			testhook.Of(w.client).FixLimit(t.search.limit)
		}
		if t.search.errors {
			w.requestBrokenLock()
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

// note handles each simulation event.
func (t *trial) note(e chaos.Event) {
	if t.verbose {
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

// checkHistory checks the history of the finished trial.
func (t *trial) checkHistory(o sim.Outcome) {
	v := o.Verdict
	if v.Corruptions > 0 {
		t.violated(damage, "%d updates lost, %d stale writes accepted", v.LostUpdates, v.StaleWrites)
	}
	if n := check.FalseRejections(o.History); n > 0 {
		t.violated(refusals, "%d refusals of a token that was not stale", n)
	}
	if v.TokenFaults > 0 {
		t.violated(tokens, "%d grants with a token that is not unique or not larger than before", v.TokenFaults)
	}
	if v.Deadlocks > 0 {
		t.violated(progress, "%d clients never got the lock", v.Deadlocks)
	}
	if idle := check.LongestUnheld(o.History); t.search.idle > 0 && idle > t.search.idle {
		t.violated(progress, "the lock was free for %v while a client wanted it", idle)
	}
}
