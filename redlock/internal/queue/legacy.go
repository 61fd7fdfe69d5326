package queue

import (
	"context"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// Skip this file unless clients of version 0.1, or users with the rights of that version, share your
// locks. They announce a release on a channel of the lock, and not on the channel of a waiting
// client.

// maxReleaseChannels bounds the number of locks to whose release channel a client subscribes,
// because each such subscription needs a connection to every master.
const maxReleaseChannels = 16

// SubscribeToReleases passes the messages on the release channel of one lock to notify, until the
// caller unsubscribes. It returns nil if the client already has too many such subscriptions.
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
