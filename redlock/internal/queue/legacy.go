package queue

import (
	"context"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// maxFollowed bounds the locks whose own channels a client follows. Each needs a connection to every master.
const maxFollowed = 16

// Follow subscribes to the channel on which the releases of one lock are announced. It returns nil if it follows too many.
func (s *Subscriptions) Follow(name string, notify func(message string)) (unsubscribe func()) {
	if s.followed.Add(1) > maxFollowed {
		s.followed.Add(-1)
		return nil
	}
	ctx, cancel := context.WithCancel(s.queues.lifetime)
	for _, master := range s.masters {
		master.Subscribe(ctx, transport.ReleaseChannel(name), notify)
	}
	return func() {
		cancel()
		s.followed.Add(-1)
	}
}
