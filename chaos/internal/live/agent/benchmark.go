package agent

import (
	"context"
	"fmt"

	"github.com/quorumlock/quorumlock/internal/speed"
)

// benchmark runs n callers that each repeatedly acquire and release a separate lock, and times
// every acquisition.
func (p *process) benchmark(times, n int) reply {
	callers := make(speed.Callers, n)
	elapsed := callers.Run(speed.AtLeast(times, 0), func(caller int, held func()) error {
		hold, err := p.Locker.Acquire(context.Background(), fmt.Sprintf("%s:%d", p.setup.Lock, caller))
		if err == nil {
			held()
			hold.Release(context.Background())
		}
		return err
	})
	sum := callers.Sum()
	return reply{Took: sum.Acquire, Elapsed: elapsed}.withError(sum.Err)
}
