package main

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
)

// A run inside the job of the same lock must not wait for it, because the outer run extends the lease until the inner one has ended. It
// must not skip its work either. The environment names the outer grants, and the masters show whether these still last.
//
// So the inner run makes one attempt, which can succeed if the lock has slots or readers. If the
// variable is missing, or the outer run no longer has the lock, the inner run waits like any other run.

const (
	// grantsVar has the grants of all runs around a process, the innermost last. REDLOCK_KEY has only the innermost one.
	grantsVar = "REDLOCK_GRANTS"

	// maxGrants bounds the variable in a chain of daemons, each of which starts the next run.
	maxGrants = 16
)

// A grant is what a run has told its job about its lock.
type grant struct {
	key, owner string // the owner is "" if an earlier release has started the job
	token      redlock.Token
	slot       int
}

func (g grant) String() string {
	return fmt.Sprintf("%d:%d:%s:%s", g.token, g.slot, url.QueryEscape(g.owner), url.QueryEscape(g.key))
}

// grantsIn returns the grants that an environment names.
func grantsIn(env []string) (all []grant) {
	add := func(token, slot, owner, key string) {
		g := grant{key: key, owner: owner}
		g.token, _ = strconv.ParseInt(token, 10, 64)
		g.slot, _ = strconv.Atoi(slot)
		known := slices.ContainsFunc(all, func(other grant) bool { return owner == "" && other.key == key && other.token == g.token })
		if g.token > 0 && !known {
			all = append(all, g)
		}
	}
	for entry := range strings.SplitSeq(getenv(env, grantsVar), ",") {
		if parts := strings.Split(entry, ":"); len(parts) == 4 {
			owner, _ := url.QueryUnescape(parts[2])
			key, _ := url.QueryUnescape(parts[3])
			add(parts[0], parts[1], owner, key)
		}
	}
	add(getenv(env, tokenVar), getenv(env, slotVar), "", getenv(env, keyVar))
	return all
}

// grantsForJob returns the value of grantsVar for the job that has this lock.
func (r *runner) grantsForJob(l *redlock.Lock) string {
	all := append(grantsIn(r.masters.env), grant{r.key, r.ownerName(), l.Token(), l.Slot()})
	var entries []string
	for _, g := range all[max(len(all)-maxGrants, 0):] {
		entries = append(entries, g.String())
	}
	return strings.Join(entries, ",")
}

// isHeldBy reports whether a holder of the slot has this grant, and may still extend it.
func (g grant) isHeldBy(h redlock.Holder, slot redlock.SlotStatus, strict bool) bool {
	switch {
	case h.Finished || h.Revoked || !h.Revocable() || g.owner != "" && h.Owner != g.owner:
		return false
	case h.Token == g.token:
		return true
	case strict: // other locks raise the counter that stands for the token
		return g.owner != ""
	}
	return h.Token == 0 && slices.ContainsFunc(slot.Masters, func(m redlock.MasterStatus) bool {
		return m.State == redlock.StateHeld && m.Counter == g.token
	})
}

// checkNesting returns an error if a run around this one has the lock. known is false if too few masters have answered to rule that out.
func (r *runner) checkNesting(ctx context.Context, locks *redlock.Client) (known bool, refusal error) {
	known = true
	for _, g := range grantsIn(r.masters.env) {
		if g.key != r.key || g.slot < 0 || g.slot >= redlock.MaxSlots {
			continue
		}
		status, _ := locks.Status(ctx, r.key, redlock.WithSlots(g.slot+1))
		if g.slot >= len(status.Slots) {
			known = false
			continue
		}
		slot := status.Slots[g.slot]
		for _, h := range slot.Holders {
			if g.isHeldBy(h, slot, r.masters.strict) {
				return true, exitError{exitNotGranted, fmt.Errorf("lock %q is held by the redlock that has started this process (%v), "+
					"so this nested run would wait for itself; the command was not started\n"+
					"  -> call the command directly, because it has the lock already; or give the inner lock another name", r.key, h)}
			}
		}
		known = known && slot.State != redlock.StateUnknown
	}
	return known, nil
}

// watchNesting returns a context that ends with the error of checkNesting, once enough masters answer.
func (r *runner) watchNesting(parent context.Context, locks *redlock.Client) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		for known := false; !known && clock.System().Sleep(ctx, faultPause) == nil; {
			var refusal error
			if known, refusal = r.checkNesting(ctx, locks); refusal != nil {
				cancel(refusal)
			}
		}
	}()
	return ctx, func() { cancel(nil); <-stopped }
}
