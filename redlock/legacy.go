package redlock

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/redlock/internal/queue"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// Skip this file unless clients of versions 0.1 to 0.3, or users with the rights of version 0.1,
// share your locks. It only lets them wait for the same locks as this version. Safety does not
// depend on it.
//
// A client of version 0.1 has no ticket. It announces its releases on the lock's release channel,
// and it listens on that channel while it waits. So this version does two things:
//
//   - It leaves short gaps for such a waiter (gap.go). There is one in each shortPeriod, and one at
//     each handover after the client has seen a holder of version 0.1. The masters delay the handover
//     only while the release channel has a subscriber, so the gaps cost little without such a waiter.
//   - It subscribes to the release channel while it waits for such a holder.
//
// A waiter of version 0.3 has a ticket, but asks for a shorter reservation (reservedWithoutRollCall).

// oldVersionWindow is how long the client expects a waiter of version 0.1 after it has seen a holder
// of that version. During that time, it leaves a short gap for such a waiter at each handover.
const oldVersionWindow = 10 * time.Second

// isOldVersionValue reports whether the value of a key is that of version 0.1, which names no owner.
func isOldVersionValue(value string) bool { return keyspace.IsRandomPart(value) }

func (r gapRecord) expectsOldVersion(now time.Duration) bool { return now < r.oldVersionUntil }

// owesGapToOldVersion reports whether a release must leave a gap for a waiter of version 0.1. It
// must if the client expects such a waiter, and the release would otherwise hand the lock straight
// to a client with a ticket.
func (r gapRecord) owesGapToOldVersion(release *round) bool {
	return r.expectsOldVersion(release.start.Boot) && release.Wake
}

// offerToOldVersion adjusts a release that begins a short gap, so that a waiter of version 0.1 can
// get the lock. Only the masters know whether there is such a waiter, so the release gives them two
// flags. Announce makes them publish the release on the lock's release channel. Yield makes them
// leave the lock free if that channel has a subscriber.
func offerToOldVersion(release *round, tenure endedTenure) {
	if tenure.waitedInLine || tenure.callersWait {
		release.Announce = true
	}
	// A client that has not waited in line may yield only if it will not take the free lock itself,
	// which would pass the waiters. A lone caller of Acquire that awaits the masters' reply learns
	// of the gap in time, and stays back if it may wait.
	loneCaller := tenure.origin == queue.FromQueue && !tenure.callersWait
	observesGap := loneCaller && release.settings.maxWait > 0 && !release.settings.releaseReturnsAtOnce
	release.Yield = release.Announce && (tenure.waitedInLine || observesGap)
}

// A releaseSubscription is a waiter's subscription to the release channel of its lock.
type releaseSubscription struct {
	// unsubscribe ends the subscription. It is nil if the waiter has not subscribed.
	unsubscribe func()
}

func (s *releaseSubscription) stop() {
	if s.unsubscribe != nil {
		s.unsubscribe()
	}
}

// subscribeToReleasesIfNeeded subscribes to the lock's release channel if a poll shows that no other
// message will wake the waiter. That is so if the holder is of version 0.1, or if the waiter's own
// user has only the rights of that version.
func (w *waiter) subscribeToReleasesIfNeeded(v *pollResult) {
	holder, _ := v.Holder()
	mayNotPublish := v.Taken() && keyspace.OwnerOf(holder) != "" && v.QuietFor(maxQuiet) == 0
	mayNotQueue := slices.ContainsFunc(v.Votes, func(v vote.Vote) bool { return transport.DeniesKey(v.Err) })
	hasOldPermissions := (mayNotPublish || mayNotQueue) && !v.connected
	isNeeded := isOldVersionValue(holder) || hasOldPermissions
	if isNeeded && w.releases.unsubscribe == nil {
		w.releases.unsubscribe = w.client.subscriptions.SubscribeToReleases(w.name, w.onRelease())
	}
}

// onRelease returns the function that receives the messages on the lock's release channel.
func (w *waiter) onRelease() func(message string) {
	core, subscriptions, in, name, s := w.client.core, w.client.subscriptions, &w.queue.Inbox, w.name, w.settings
	return func(message string) {
		switch {
		case !subscriptions.Connected(): // the masters cannot call the waiter, so it must poll the lock
			in.Post(core.roundTrip(), false)
		case message != transport.Announcement:
			// A release of version 0.1 hands nothing over, and its client may ask again at once. So
			// the waiter asks for the handover, and loses no time with a poll before that.
			core.handOver(name, s)
			in.Post(core.shortGap(), false)
		}
	}
}

// reservedWithoutRollCall reports whether the lock is reserved for a waiter of version 0.3. If a
// waiter of a later version does not take its lock, the masters wake all other waiters (the roll
// call). The reservation of version 0.3 is too short for that, and expires without any message.
func (v *pollResult) reservedWithoutRollCall() bool {
	return slices.ContainsFunc(v.Votes, func(v vote.Vote) bool {
		asked := transport.ReservationOf(reservedFor(v))
		return 0 < asked && asked <= transport.OverdueTime
	})
}
