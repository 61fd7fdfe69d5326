package redlock

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/redlock/internal/queue"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// This file lets clients of versions 0.1 to 0.3, and Redis users with version 0.1's ACL
// permissions, wait for the same locks as this version. Skip it unless they share your locks.
// Safety does not depend on it.
//
// A version 0.1 client has no ticket. It publishes its releases on the lock's release channel and
// subscribes to that channel while waiting. This version accommodates it in two ways:
//
//   - It leaves short gaps for such a waiter (see gap.go): one per shortPeriod, and one at every
//     handover after seeing a version 0.1 holder. The masters delay the handover only if the
//     release channel has a subscriber, so gaps cost little when there is no such waiter.
//   - It subscribes to the release channel while waiting for such a holder.
//
// A version 0.3 waiter has a ticket but requests a shorter reservation (see
// reservedWithoutRollCall).

// oldVersionWindow is how long the client expects version 0.1 waiters after seeing a version 0.1
// holder. During this time, it leaves a short gap at every handover.
const oldVersionWindow = 10 * time.Second

// isOldVersionValue reports whether a key's value is in version 0.1's format, which has no owner.
func isOldVersionValue(value string) bool { return keyspace.IsRandomPart(value) }

func (r gapRecord) expectsOldVersion(now time.Duration) bool { return now < r.oldVersionUntil }

// owesGapToOldVersion reports whether a release must leave a gap because a version 0.1 waiter is
// expected and the lock would otherwise go straight to a client with a ticket.
func (r gapRecord) owesGapToOldVersion(release *round) bool {
	return r.expectsOldVersion(release.start.Boot) && release.Wake
}

// offerToOldVersion adjusts a release that starts a short gap so that a version 0.1 waiter can take
// the lock. Only the masters know whether there is such a waiter, so the release carries two flags:
// Announce makes them publish it on the lock's release channel, and Yield makes them leave the lock
// free if that channel has a subscriber.
func offerToOldVersion(release *round, tenure endedTenure) {
	if tenure.waitedInLine || tenure.callersWait {
		release.Announce = true
	}
	// A client that did not wait in line may yield only if it will not retake the free lock ahead
	// of the waiters. A lone Acquire caller that awaits the masters' replies learns of the gap in
	// time and observes it, provided that it is allowed to wait.
	loneCaller := tenure.origin == queue.FromQueue && !tenure.callersWait
	observesGap := loneCaller && release.settings.maxWait > 0 && !release.settings.releaseReturnsAtOnce
	release.Yield = release.Announce && (tenure.waitedInLine || observesGap)
}

// A releaseSubscription is a waiter's subscription to its lock's release channel.
type releaseSubscription struct {
	// unsubscribe cancels the subscription. It is nil if the waiter has not subscribed.
	unsubscribe func()
}

func (s *releaseSubscription) stop() {
	if s.unsubscribe != nil {
		s.unsubscribe()
	}
}

// subscribeToReleasesIfNeeded subscribes to the lock's release channel if a poll shows that nothing
// else will wake the waiter, because either the holder runs version 0.1 or the waiter's Redis user
// has only that version's permissions.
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

// onRelease returns the handler for messages on the lock's release channel.
func (w *waiter) onRelease() func(message string) {
	core, subscriptions := w.client.core, w.client.subscriptions
	in := &w.queue.Inbox
	name, s := w.name, w.settings
	return func(message string) {
		switch {
		case !subscriptions.Connected(): // the masters cannot wake the waiter, so it must poll
			in.Post(core.roundTrip(), false)
		case message != transport.Announcement:
			// A version 0.1 release does not hand the lock over, and its client may retake it
			// immediately, so request the handover without polling first.
			core.handOver(name, s)
			in.Post(core.shortGap(), false)
		}
	}
}

// reservedWithoutRollCall reports whether the lock is reserved for a version 0.3 waiter. When a
// newer waiter fails to take its lock, the masters wake all the others (the roll call). A version
// 0.3 reservation is too short for that and expires without any message.
func (v *pollResult) reservedWithoutRollCall() bool {
	return slices.ContainsFunc(v.Votes, func(v vote.Vote) bool {
		asked := transport.ReservationOf(reservedFor(v))
		return 0 < asked && asked <= transport.OverdueTime
	})
}
