package queue

import (
	"context"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// This file matters only when locks are shared with version 0.1 clients, or with Redis users
// limited to that version's ACL permissions. Both announce releases on a per-lock channel rather
// than on the waiting client's channel.

// maxReleaseChannels limits how many release channels a client subscribes to, because each
// subscription needs a connection to every master.
const maxReleaseChannels = 16

// SubscribeToReleases calls notify for each message on the named lock's release channel until
// unsubscribe is called. It returns nil if the client already has too many such subscriptions.
func (s *Subscriptions) SubscribeToReleases(name string, notify func(message string)) (unsubscribe func()) {
	if s.releaseChannels.Add(1) > maxReleaseChannels {
		s.releaseChannels.Add(-1)
		return nil
	}
	ctx, cancel := context.WithCancel(s.queues.lifetime)
	for _, master := range s.masters {
		master.Subscribe(ctx, transport.ReleaseChannel(name), notify)
	}
	return func() {
		cancel()
		s.releaseChannels.Add(-1)
	}
}
