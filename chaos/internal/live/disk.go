package live

import (
	"context"

	"github.com/quorumlock/quorumlock/chaos/internal/check/figures"
	"github.com/quorumlock/quorumlock/chaos/internal/live/agent"
)

// MeasureDisk compares a scheme's throughput, in locks per second, on masters without persistence
// and on masters with appendfsync always. The pool must start real Redis servers. Nothing else
// should run during the measurement.
func MeasureDisk(ctx context.Context, r Run) ([]figures.DiskCost, error) {
	const times = 25
	costs := []figures.DiskCost{{Masters: r.Scheme.Masters, Callers: 1}, {Masters: r.Scheme.Masters, Callers: 16}}
	for _, durable := range []bool{false, true} {
		r.Scenario.Durable = durable
		err := measure(ctx, r, agent.Config{Direct: true}, func(_ *backend, c *agent.Client) error {
			for i, cost := range costs {
				sample, err := sampleThroughput(c, cost.Callers, times, times*measuredLease)
				if err != nil {
					return err
				}
				if durable {
					costs[i].Fsync = sample
				} else {
					costs[i].Memory = sample
				}
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return costs, nil
}
