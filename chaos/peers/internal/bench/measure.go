package bench

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/internal/await"
	"github.com/quorumlock/quorumlock/internal/speed"
	"github.com/quorumlock/quorumlock/redlock"
)

// settleTime lets a contender finish its background work so that it does not slow down the next
// one.
const settleTime = 20 * time.Millisecond

// measure runs the contenders round-robin, so that changes in the machine's speed affect all of
// them.
func (b *testbed) measure(ctx context.Context, of condition) (_ results, err error) {
	at, err := b.use(ctx, of.network)
	if err != nil {
		return nil, err
	}
	if of.load.exceeds {
		at.options = []redlock.Option{defaultTimeout}
	}
	running := slices.DeleteFunc(contenders(), func(c *contender) bool {
		if of.load.exceeds {
			return !slices.Contains(forExcess, c)
		}
		return c == onEtcd && (at.etcd == "" || of.load.sharesLock)
	})
	var opened closers
	defer func() { err = errors.Join(err, opened.close()) }()
	clients := map[*contender][]locker{}
	for _, c := range running {
		for range of.load.clients {
			client, err := c.connect(&opened, at)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", c.name, err)
			}
			clients[c] = append(clients[c], client)
		}
		if err := warmUp(ctx, clients[c], of.load.callers); err != nil {
			return nil, fmt.Errorf("%s: %w", c.name, err)
		}
	}
	r := results{}
	for i, c := range slices.Repeat(running, of.load.warmUpRounds+b.Rounds) {
		time.Sleep(settleTime)
		runtime.GC() // do not charge this contender for the previous one's garbage
		limited, cancel := context.WithTimeout(ctx, arrivalIntervals*b.Interval+time.Minute)
		samples, err := of.load.run(limited, clients[c], b.Interval)
		cancel()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.name, err)
		}
		if round := i / len(running); round >= of.load.warmUpRounds {
			r[c] = append(r[c], samples...)
		}
	}
	return r, nil
}

// warmUp opens the connections needed for n callers per client and loads the scripts.
func warmUp(ctx context.Context, clients []locker, n int) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	return await.Each(clients, func(client locker) error {
		callers := make(speed.Callers, n)
		callers.Run(speed.AtLeast(2, 0), client.pair(ctx))
		return callers.Sum().Err
	})
}

// medianTimes runs the steps in order for the given number of passes, after one warm-up pass. It
// returns each step's median duration in milliseconds.
func medianTimes(passes int, steps ...func() error) (medians []float64, err error) {
	times := make([][]float64, len(steps))
	for range 1 + passes {
		for i, step := range steps {
			start := time.Now()
			if err := step(); err != nil {
				return nil, err
			}
			times[i] = append(times[i], milliseconds(time.Since(start)))
		}
	}
	for _, t := range times {
		medians = append(medians, median(t[1:]))
	}
	return medians, nil
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
