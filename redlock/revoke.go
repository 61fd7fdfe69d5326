package redlock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/lease"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// Revoke makes holders give up their locks, and waits until they are gone. Take the holders from
// [Client.Status]. Revoke acts on exactly these holders, and never on a later one, even of the same
// owner.
//
// A revoked holder cannot extend its lease: its next extension ends its lock with ErrLost. No other
// client gets the lock until the holder has released it, or until its lease would have ended. So
// Revoke never allows two holders, and cannot hurry a holder that is paused or dead. A holder that
// has finished ([Holder.Finished]) loses its minimum hold at once. A holder that still works loses
// its minimum hold when it releases the lock.
//
// If you know that a holder is dead, set its field Finished yourself. Revoke then ends its lease
// and its minimum hold at once. You do so at your own risk: if the holder still works, the next
// holder works beside it. The lease of a reader cannot be ended in this way.
//
// Overlapping readers of one client with the same owner and TTL are one [Holder]. Revoke ends all
// of them, even a reader that has joined after Status. To revoke readers one by one, give each its
// own [WithOwner].
//
// Revoke returns nil once a quorum of masters has nothing left of the holders, and their keys on
// the other masters are not part of a split ([StateSplit]). A waiter may have the lock by then.
// Otherwise the error matches
//
//   - ErrHeld if a holder still blocks the lock after [WithMaxWait], or has a key without an expiry
//   - ErrNoQuorum if too few masters answered
//   - ctx's error if ctx ended first
//   - ErrInvalid for a holder that is not [Holder.Revocable], or an option other than WithMaxWait
//     and [WithMasterTimeout]; nothing was sent
//
// After any error but ErrInvalid, the holder may or may not lose its lock. You can call Revoke
// again.
func (c *Client) Revoke(ctx context.Context, holders []Holder, opts ...Option) error {
	s, err := c.settingsToRevoke(ctx, holders, opts)
	if err != nil {
		return err
	}
	var open []*revocation
	for _, h := range holders {
		open = append(open, &revocation{holder: h, core: c.core, settings: s.toRevoke(h, c.core.masters.Len()), forStatus: s, start: c.core.clock.Now()})
	}
	var failures []error
	for pause := firstRevokePause; len(open) > 0; pause = min(2*pause, lastRevokePause) {
		if ctx.Err() != nil {
			return errors.Join(append(failures, contextError(ctx, "revoke", open[0].holder.lock))...)
		}
		if c.core.closed() {
			return errClosed
		}
		for _, r := range open {
			r.send()
		}
		open = slices.DeleteFunc(open, func(r *revocation) bool {
			ended, err := r.await(ctx)
			if err != nil {
				failures = append(failures, err)
			}
			return ended
		})
		if i := slices.IndexFunc(open, (*revocation).blocked); i >= 0 {
			c.core.sleep(ctx, min(pause, open[i].timeLeft()))
		}
	}
	return errors.Join(failures...)
}

// settingsToRevoke checks the arguments of Revoke, and returns the settings for that call.
func (c *Client) settingsToRevoke(ctx context.Context, holders []Holder, opts []Option) (*settings, error) {
	if ctx == nil {
		return nil, invalid("the context is nil")
	}
	for _, h := range holders {
		if h.value == nil {
			return nil, invalid("a holder to revoke does not come from Status")
		}
		if !h.Revocable() {
			return nil, invalid("lock %q: its key has %v, whose program would not notice a revocation; stop that program first", h.lock, h)
		}
	}
	if _, err := givenOptions(opts, "Revoke takes only WithMaxWait and WithMasterTimeout", func(s *settings) { s.maxWait, s.timeout = 0, 0 }); err != nil {
		return nil, err
	}
	return c.settings.apply(opts, false, c.core.masters.Len())
}

// toRevoke returns the settings for the rounds that revoke h. If the holder uses a smaller quorum
// than this client, toRevoke raises the quorum of these rounds, so that it always shares a master
// with the holder's quorum.
func (s *settings) toRevoke(h Holder, masters int) *settings {
	wider := *s
	wider.need = max(s.need, masters-h.quorum+1)
	return &wider
}

const (
	// The pause between two rounds of a revocation doubles from firstRevokePause to
	// lastRevokePause.
	firstRevokePause = 10 * time.Millisecond

	lastRevokePause = 250 * time.Millisecond

	// maxRevokeFailures is the number of rounds in a row without a quorum after which a revocation
	// fails.
	maxRevokeFailures = 3

	// clearRounds is the number of rounds in a row that must find the holder gone. One round is not
	// enough, because the masters answer at different moments: during that round, the holder could
	// restore its key on a master that has already answered.
	clearRounds = 2
)

// A revocation revokes one holder. It repeats its request until the holder is gone, so that it also
// reaches masters that were down, and masters on which the holder has restored its key.
type revocation struct {
	// holder is the holder to revoke.
	holder Holder

	// core has the masters.
	core *core

	// settings are the settings of the rounds, whose quorum may be larger than the client's; see
	// toRevoke.
	settings *settings

	// forStatus are the settings for reading the lock's status, with the client's own quorum.
	forStatus *settings

	// start is the time from which the maximum wait counts.
	start clock.Reading

	// round is the latest round.
	round *round

	// clear counts the latest rounds in a row that found the holder gone, and failed those that no
	// quorum answered.
	clear, failed int
}

// send starts the next round, and does not wait for the replies.
func (r *revocation) send() {
	h := r.holder
	kind := transport.Kind{Shared: h.Kind == HolderReader}
	if h.Slot > 0 && !kind.Shared {
		kind = transport.Kind{OnlySlot: true, Slots: int16(h.Slot) + 1, Slot: int16(h.Slot)}
	}
	r.round = &round{Request: transport.RevokeRequest(kind, h.lock, *h.value, h.Finished)}
	// A restarted master may have lost the key, and so cannot tell that the holder is gone.
	r.round.Uptime = r.settings.rejoinDelay > 0
	r.round.init(r.core, r.settings)
	r.round.send()
}

// untilAllAnswer is the rule for the rounds of a revocation. After a quorum has answered, it waits
// a moment for the slower masters, because the holder can still use each master that is not
// revoked.
var untilAllAnswer = rule{decided: func(b *vote.Ballot) bool { return b.Pending() == 0 }, hurried: (*vote.Ballot).Quorate}

// await waits for the replies to the latest round, and reports whether the revocation has ended.
// err is not nil if it has ended in a failure.
func (r *revocation) await(ctx context.Context) (ended bool, err error) {
	r.round.wait(ctx, untilAllAnswer)
	b := r.round.snapshot()
	if b.Yes() > 0 { // a master has deleted a key, and may have handed the lock over
		r.core.watchHandover(r.holder.lock, r.settings)
	}
	if b.Free() && !r.splits(ctx, &b) {
		r.clear, r.failed = r.clear+1, 0
		return r.clear == clearRounds, nil
	}
	r.clear, r.failed = 0, r.failed+1
	if b.Quorate() {
		r.failed = 0
	}
	overdue := r.timeLeft() <= 0
	lastTry := r.failed == maxRevokeFailures || overdue
	switch {
	case ctx.Err() != nil:
		return false, nil
	case r.failed > 0 && lastTry:
		return true, r.noQuorum()
	case r.failed == 0 && r.holder.Left == NoLimit:
		return true, r.stillHeld("its key has no expiry; only its release ends the lock, unless you give the key an expiry of the longest TTL")
	case overdue:
		return true, r.stillHeld("blocks the lock until it releases it, or until its lease ends")
	}
	return false, nil
}

// splits reports whether the holder's remaining keys still block the lock, although they are too
// few for a quorum. Together with the keys of other clients, they may leave too few masters free.
// To find out, splits reads the lock's status.
func (r *revocation) splits(ctx context.Context, b *vote.Ballot) bool {
	h := r.holder
	keysLeft := slices.ContainsFunc(b.Votes, func(v vote.Vote) bool { return v.Answer == vote.Held })
	// A holder that had no quorum may have all its keys on the masters that have not answered, so
	// only a holder that had one is known to be gone.
	if !keysLeft && h.Masters >= h.quorum {
		return false
	}
	s := *r.forStatus
	s.slots = h.Slot + 1
	slot := newStatusRead(r.core, &s, h.lock).status(ctx, false).Slots[h.Slot]
	isSame := func(other Holder) bool { return *other.value == *h.value }
	inSplit := slot.State != StateHeld && slices.ContainsFunc(slot.Holders, isSame)
	return ctx.Err() != nil || inSplit
}

// blocked reports whether the latest round failed to find the holder gone.
func (r *revocation) blocked() bool { return r.clear == 0 }

// timeLeft returns how much longer [WithMaxWait] allows the revocation to wait.
func (r *revocation) timeLeft() time.Duration { return r.settings.maxWait - r.core.since(r.start) }

// stillHeld returns the ErrHeld for a revoked holder that still blocks the lock. The argument is
// the explanation with which the message ends.
func (r *revocation) stillHeld(why string) error {
	h := r.holder
	h.Revoked = false
	return &lease.Error{Name: h.lock, Kind: ErrHeld, Detail: fmt.Sprintf(": %v is revoked, but %s", h, why)}
}

// noQuorum returns the ErrNoQuorum of the latest round. The error names only the masters that have
// failed, because a refusal is a normal answer to a revocation.
func (r *revocation) noQuorum() error {
	e := r.round.fail(ErrNoQuorum).(*QuorumError)
	e.Won, e.Lost, e.Owner = e.Won+e.Lost, 0, ""
	e.Errors.Errors = slices.DeleteFunc(e.Errors.Errors, func(err error) bool { return err.(*MasterError).Refused() })
	return e
}
