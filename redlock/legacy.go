package redlock

import (
	"context"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// Clients of version 0.1 have no tickets. They announce and await a release on the lock's own channel. This file lets them take turns with
// other clients. strict.go has their strict mode.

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
	oldHolder := vote.IsRandomPart(holder) // its value has no owner
	oldRights := !v.connected && !v.connecting
	if w.follower.unsubscribe == nil && (oldHolder || oldRights) {
		w.follower.unsubscribe = w.client.subscriptions.follow(w.name, w.inbox)
	}
}

// maxFollowed bounds the locks whose own channels a client follows. Each needs a connection to every master.
const maxFollowed = 16

// follow subscribes to the channel on which the releases of one lock are announced. It returns nil if it follows too many.
func (s *subscriptions) follow(name string, in *inbox) (unsubscribe func()) {
	if s.followed.Add(1) > maxFollowed {
		s.followed.Add(-1)
		return nil
	}
	ctx, cancel := context.WithCancel(s.core.lifetime)
	for _, master := range s.masters {
		master.Subscribe(ctx, transport.ReleaseChannel(name), func(string) { in.post(s.core.roundTrip(), false) })
	}
	return func() {
		cancel()
		s.followed.Add(-1)
	}
}

// mayHaveFollowers reports whether a release must be announced. No client has begun to wait during a very short hold.
func (g *grant) mayHaveFollowers(now clock.Reading) bool {
	return g.claim.ticket != "" || now.Boot-g.grantedAt > atOnce
}
