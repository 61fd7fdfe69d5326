package redlock

import (
	"errors"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/testhook"
)

func init() {
	testhook.Clock = func(client any) clock.Clock { return client.(*Client).core.clock }
	testhook.EndLease = func(client any, name string, kind error) func() {
		all := &client.(*Client).queues
		var s *lease
		all.mu.Lock()
		if q := all.byName[name]; q != nil {
			s = q.lease
		}
		all.mu.Unlock()
		if s == nil || errors.Is(s.end(kind), ErrReleased) { // the next caller must not overtake a release
			return func() {}
		}
		return func() {
			all.ended(s)
			s.announce()
		}
	}
}
