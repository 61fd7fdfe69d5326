package live

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/agent"
	"github.com/quorumlock/quorumlock/chaos/masters"
	"github.com/quorumlock/quorumlock/chaos/resource"
)

// measuredLease is so long that no lease ends during a measurement, even on a busy machine.
const measuredLease = time.Second

// Availability is how many attempts to acquire a lock succeeded.
type Availability struct{ Granted, Tried int }

// Latency has the time of each acquire, in order, with a network delay.
type Latency struct {
	RoundTrip time.Duration // that the delay adds
	Took      []time.Duration
}

// The functions below measure the scheme of a run, on its servers. The rest of the run does not matter.

// MeasureLatency lets one client acquire and release a lock without rivals, with different network delays. The caller should run
// nothing else meanwhile.
func MeasureLatency(ctx context.Context, r Run) (all []Latency, err error) {
	err = measure(ctx, r, agent.Config{}, func(_ *backend, c *agent.Client) error {
		for _, with := range []struct {
			roundTrip time.Duration
			times     int
		}{{0, 100}, {time.Millisecond, 50}, {10 * time.Millisecond, 15}} {
			c.DelayAll(with.roundTrip / 2)
			took, _, err := c.Benchmark(with.times, 1, time.Duration(with.times)*measuredLease)
			if err != nil {
				return err
			}
			if fastest := slices.Min(took); fastest < with.roundTrip {
				return masters.NoEffect("with a round trip of %v an acquisition took %v", with.roundTrip, fastest)
			}
			all = append(all, Latency{with.roundTrip, took})
		}
		return nil
	})
	return all, err
}

// MeasureThroughput returns how many locks per second one client acquires and releases for 16 callers, measured several times.
// The caller should run nothing else meanwhile.
func MeasureThroughput(ctx context.Context, r Run) (perSecond []float64, err error) {
	const callers, times, repeats = 16, 15, 5
	err = measure(ctx, r, agent.Config{Direct: true}, func(_ *backend, c *agent.Client) error {
		for n := range 1 + repeats {
			_, total, err := c.Benchmark(times, callers, callers*times*measuredLease)
			if err != nil {
				return err
			}
			if n > 0 { // the first opens the connections
				perSecond = append(perSecond, callers*times/total.Seconds())
			}
		}
		return nil
	})
	return perSecond, err
}

// MeasureDown returns how many of a client's attempts succeed while none, one, two and three of the scheme's servers are down. A leader
// dies last, because MeasureFailover measures the time without one. If the servers cannot be killed, it also returns what it has measured.
func MeasureDown(ctx context.Context, r Run) (down []Availability, err error) {
	const most, attempts = 3, 5
	err = measure(ctx, r, agent.Config{}, func(b *backend, c *agent.Client) error {
		servers, err := b.leaderLast()
		if err != nil {
			return err
		}
		for killed := 0; killed <= min(most, len(servers)); killed++ {
			if killed > 0 {
				if _, err := servers[killed-1].Kill(); err != nil {
					return err
				}
			}
			a := Availability{Tried: attempts}
			for range attempts {
				grant, err := c.Acquire(0, "")
				if err != nil {
					return err
				}
				if grant.Granted {
					a.Granted++
					if err := c.Release(""); err != nil {
						return err
					}
				}
			}
			down = append(down, a)
		}
		return nil
	})
	if err != nil && !errors.Is(err, masters.ErrUnsupported) {
		return nil, err
	}
	return down, err
}

// leaderLast returns the servers from the last to the first, and the leader after the others.
func (b *backend) leaderLast() (all []server, err error) {
	leader, err := b.Leader()
	if err != nil && !errors.Is(err, masters.ErrUnsupported) { // a single server has no leader
		return nil, err
	}
	var last []server
	for _, s := range slices.Backward(b.servers) {
		if s.Name() == leader {
			last = append(last, s)
		} else {
			all = append(all, s)
		}
	}
	return append(all, last...), nil
}

// MeasureFailover returns how long no client can get the lock after the death of the leader, or of the first master, until the first
// grant to a client that keeps trying. A scheme with one master has a replica with all data, which is promoted at once. Real systems
// need longer, because they must first detect the death: Sentinel by its down-after-milliseconds, Cluster by its master timeout,
// usually seconds. If the servers cannot have replicas the error wraps [masters.ErrUnsupported].
func MeasureFailover(ctx context.Context, r Run) (took time.Duration, err error) {
	err = measure(ctx, r, agent.Config{}, func(b *backend, c *agent.Client) error {
		leader, err := b.Leader()
		if err != nil {
			return err
		}
		server, err := b.Master(leader)
		if err != nil {
			return err
		}
		failover := server.Kill
		if len(b.masters) == 1 {
			if err := b.masters[0].startReplica(); err != nil {
				return err
			}
			failover = b.masters[0].promote
		}
		start := b.Now()
		if _, err := failover(); err != nil {
			return err
		}
		grant, err := c.Acquire(10*measuredLease, "")
		switch {
		case err != nil:
			return err
		case !grant.Granted:
			return fmt.Errorf("no grant after a failover: %s", grant.Why)
		}
		took = grant.At - start
		return nil
	})
	return took, err
}

// measure runs a measurement with one client.
func measure(ctx context.Context, r Run, config agent.Config, run func(*backend, *agent.Client) error) (err error) {
	r.Guard, r.Scenario = chaos.NoGuard, chaos.Scenario{Name: "measure", TTL: measuredLease}
	b, err := newBackend(ctx, r)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.close()) }()
	ignore := func(chaos.Event) {}
	if b.resource, err = resource.Serve(chaos.NewRegister(chaos.NewMemory(r.Guard, 0), ignore)); err != nil {
		return err
	}
	c, err := b.startClient(1, config)
	if err == nil {
		err = run(b, c)
	}
	if err != nil {
		return fmt.Errorf("measure %s: %w", r.Scheme.Name, err)
	}
	return nil
}
