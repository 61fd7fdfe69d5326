package main

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// unusedHoldPause is the time between two reads of keys whose release is not confirmed.
const unusedHoldPause = 250 * time.Millisecond

// failedAttempts has what the attempts since the last grant may have left on the masters.
type failedAttempts struct {
	effects  map[string]effect // by master, for the one that has come furthest; nil if there was no such attempt
	metRival bool              // the last one has failed because of another client
}

// An effect says what an attempt has done on a master.
type effect int

const (
	maySetKey  effect = iota // the master has granted it, or its reply is lost
	notAwaited               // the attempt had failed before the master replied
	setNoKey
)

// takesNoRequest reports whether a request that has failed with err has changed nothing.
func takesNoRequest(err error) bool {
	network, _ := errors.AsType[*net.OpError](err)
	return transport.IsAnswer(err) || network != nil && network.Op == "dial"
}

// after returns the state after one more attempt, which has failed with err.
func (a failedAttempts) after(err error) *failedAttempts {
	q, ok := errors.AsType[*redlock.QuorumError](err)
	if !ok || q.Op != transport.OpAcquire.String() {
		return &a
	}
	if a.metRival = errors.Is(q, redlock.ErrHeld); a.metRival && q.Won == 0 { // a quorum has refused it
		return &a
	}
	effects := map[string]effect{}
	for _, m := range q.Masters() {
		switch {
		case m.Refused() || takesNoRequest(m.Err):
			effects[m.Master()] = setNoKey
		case m.Pending():
			effects[m.Master()] = notAwaited
		}
		if a.effects != nil {
			effects[m.Master()] = min(effects[m.Master()], a.effects[m.Master()])
		}
	}
	a.effects = effects
	return &a
}

// failures returns the failed attempts since the last grant.
func (r *runner) failures() failedAttempts { return *cmp.Or(r.failed.Load(), &failedAttempts{}) }

// dropUnusedHold keeps redlock alive while the masters may have long-lived keys for a command that was not started, because the client
// repeats the release meanwhile. If it must give up, it tells the operator how to end them.
func (r *runner) dropUnusedHold(locks *redlock.Client, signals <-chan os.Signal) {
	token, failed := r.lastToken.Load(), r.failures()
	life, limit := r.ttl, min(r.ttl, redlock.DefaultTTL)
	if token != 0 {
		life = max(life, r.minHold)
	}
	if r.jobStarted || life <= limit || token == 0 && failed.effects == nil {
		return
	}
	signaled, stop := contextOf(signals)
	defer stop()
	ctx, cancel := clock.WithTimeout(signaled, clock.Runtime(), limit)
	defer cancel()
	for ctx.Err() == nil {
		status, _ := locks.Status(ctx, r.key, redlock.WithSlots(r.kind.slots)) // a status has the errors of its masters
		if len(status.Slots) > 0 && !slices.ContainsFunc(status.Slots, func(s redlock.SlotStatus) bool { return r.mayHaveLeft(s, status.Quorum) }) {
			return
		}
		clock.Runtime().Sleep(ctx, unusedHoldPause)
	}
	if failed.effects != nil { // these attempts have no token
		token = 0
	}
	r.print(fmt.Sprintf("warning: the command was not started, but the masters may keep lock %q for up to %v\n"+
		"  until then, other runs may wait or be skipped\n  -> %s", r.key, life, r.howToEnd(token)))
}

// mayHaveLeft reports whether the masters have, or may have, keys of this process in a slot. After a grant or a rival's refusal, a minority
// that fails does not count, because an ordinary run must stay silent while a master is down.
func (r *runner) mayHaveLeft(slot redlock.SlotStatus, quorum int) bool {
	token, failed := r.lastToken.Load(), r.failures()
	ownName := func(owner string) bool { return owner == r.ownerName() && !(failed.metRival && r.owner != "") } // rivals may share --owner
	failing, unsure := 0, false
	for _, m := range slot.Masters {
		effect := failed.effects[m.Master]
		reached := token != 0 || effect == maySetKey || effect == notAwaited && !takesNoRequest(m.Err)
		if m.State == redlock.StateUnknown {
			failing, unsure = failing+1, unsure || reached
		} else if token == 0 && reached && ownName(m.Holder) {
			return true
		}
	}
	if lackedQuorum := failed.effects != nil && !failed.metRival; unsure && (lackedQuorum || failing > len(slot.Masters)-quorum) {
		return true
	}
	return slices.ContainsFunc(slot.Holders, func(h redlock.Holder) bool {
		if tokenTells := token != 0 && h.Token != 0 && !r.masters.strict && !r.kind.shared; tokenTells {
			return h.Token == token
		}
		return ownName(h.Owner)
	})
}

func (r *runner) ownerName() string {
	host, _ := os.Hostname()
	return cmp.Or(r.owner, fmt.Sprintf("%s:%d", host, os.Getpid()))
}

// howToEnd says how an operator ends the keys of the grant with this token, or all keys of this process if the token is 0.
func (r *runner) howToEnd(token redlock.Token) string {
	const when = "when the masters answer again"
	switch {
	case r.kind.shared: // no revocation shortens the lease of a reader
		return fmt.Sprintf("%s, and if redlock status shows no other reader or holder, run this on each master:\n  %s", when, r.masters.deleteLine(r.key))
	case r.owner != "" && (token == 0 || r.masters.strict):
		return fmt.Sprintf("%s, and if no other job runs as %s, this ends it:\n  %s", when, r.owner, r.revokeLine(token))
	}
	return fmt.Sprintf("%s, this ends it:\n  %s", when, r.revokeLine(token))
}

func (r *runner) revokeLine(token redlock.Token) string {
	flags := []string{"--token", fmt.Sprint(token)}
	if token == 0 || r.masters.strict { // in strict mode, the masters show their shared counter, not the token
		flags = []string{"--owner", r.ownerName(), "--all"}
	}
	name, _ := keyspace.SlotOf(r.key)
	return r.masters.commandLine("revoke", name, append(flags, "--dead-at-my-risk")...)
}
