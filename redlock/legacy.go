package redlock

import (
	"slices"

	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// Clients of version 0.1 have no tickets. They announce and await a release on the lock's own channel. They get short gaps.
// While such a client waits, newer clients leave one gap in each shortPeriod. A client that has waited
// for a holder of version 0.1 leaves a gap at each handover for the next oldVersionStay. A gap delays
// the handover only while the lock's channel has a subscriber, as it does while a client of 0.1 waits.

// A follower is a waiter's subscription to the lock's own channel.
type follower struct {
	unsubscribe func() // nil if there is no subscription
}

func (f *follower) stop() {
	if f.unsubscribe != nil {
		f.unsubscribe()
	}
}

// followIfNeeded subscribes to the lock's own channel if the holder or this user's rights are those of version 0.1.
func (w *waiter) followIfNeeded(v *view) {
	holder, _ := v.Holder()
	oldHolder := keyspace.IsRandomPart(holder) // its value has no owner
	mayNotPublish := v.Taken() && keyspace.OwnerOf(holder) != "" && v.QuietFor(maxQuiet) == 0
	mayNotQueue := slices.ContainsFunc(v.Votes, func(v vote.Vote) bool { return transport.DeniesKey(v.Err) })
	oldRights := (mayNotPublish || mayNotQueue) && !v.connected
	if w.follower.unsubscribe == nil && (oldHolder || oldRights) {
		w.follower.unsubscribe = w.client.subscriptions.Follow(w.name, w.onRelease())
	}
}

// onRelease returns the receiver of the messages on the lock's own channel. A release of version 0.1 hands nothing over, and its client may
// ask again at once. So the receiver asks for the handover, without a poll before.
func (w *waiter) onRelease() func(message string) {
	core, subscriptions, in, name, s := w.client.core, w.client.subscriptions, w.inbox, w.name, w.settings
	return func(message string) {
		switch {
		case !subscriptions.Connected():
			in.Post(core.roundTrip(), false)
		case message != transport.Announcement:
			core.leave(name, "", true, s)
			in.Post(core.shortGap(), false)
		}
	}
}

// reservedWithoutRollCall reports whether the lock is reserved for a waiter of version 0.3. Such a
// reservation is too short to become overdue, so no roll call follows if that waiter stays away.
func (v *view) reservedWithoutRollCall() bool {
	return slices.ContainsFunc(v.Votes, func(v vote.Vote) bool {
		asked := transport.ReservationOf(reservedFor(v))
		return 0 < asked && asked <= transport.OverdueTime
	})
}
