package redlock

import (
	"sync/atomic"

	"github.com/quorumlock/quorumlock/clock"
)

// A proposer proposes the next value for a lock's counter: the wall clock in microseconds, with an offset. While the clocks of all clients
// agree, a proposal is above the counters of all masters. Then all masters grant the same token, which needs no confirmation.
type proposer struct{ offset atomic.Int64 }

func (p *proposer) propose(now clock.Reading) Token {
	return max(now.Wall.UnixMicro()+p.offset.Load(), 1)
}

// follow corrects later proposals after the masters did not accept one. Either the clock of another client is ahead of this one, or this
// clock is far ahead of the masters. now is a time after the reply.
func (p *proposer) follow(proposed, counter Token, now clock.Reading) {
	if ahead := counter + 1 - now.Wall.UnixMicro(); counter < proposed || ahead > p.offset.Load() {
		p.offset.Store(ahead)
	}
}
