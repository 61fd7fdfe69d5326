package live

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check/figures"
	"github.com/quorumlock/quorumlock/chaos/internal/live/agent"
	"github.com/quorumlock/quorumlock/chaos/internal/live/resource"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/speed"
)

// measuredLease is the initial lease for a measurement. Each retry doubles it.
const measuredLease = time.Second

// A Measurement measures r's scheme on r's servers and adds the results to m. It ignores the rest
// of r, except for the scenario's Durable and Sentinel settings.
type Measurement func(ctx context.Context, r Run, m *figures.Measures) error

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// MeasureLatency measures one client's uncontended acquisition latency at several network delays.
// Nothing else should run during the measurement.
func MeasureLatency(ctx context.Context, r Run, m *figures.Measures) error {
	return measure(ctx, r, agent.Config{}, func(_ *backend, c *agent.Client) (err error) {
		m.Latency = nil
		for _, setting := range []struct {
			roundTrip time.Duration
			times     int
		}{{0, 100}, {time.Millisecond, 50}, {10 * time.Millisecond, 15}} {
			c.DelayAll(setting.roundTrip / 2)
			var took []time.Duration
			stall := longestStall(func() {
				took, _, err = c.Benchmark(setting.times, 1, time.Duration(setting.times)*c.TTL)
			})
			m.StallMS = max(m.StallMS, milliseconds(stall))
			if err != nil {
				return err
			}
			if fastest := slices.Min(took); fastest < setting.roundTrip {
				return masters.NoEffect("with a round trip of %v, an acquisition took %v", setting.roundTrip, fastest)
			}
			var medians []float64 // one for each of five batches; their spread estimates the noise
			for part := range slices.Chunk(took, setting.times/5) {
				medians = append(medians, milliseconds(speed.Percentile(part, 50)))
			}
			m.Latency = append(m.Latency, figures.Latency{
				RoundTripMS: milliseconds(setting.roundTrip),
				AcquireMS:   figures.SampleOf(medians),
			})
			if setting.roundTrip == 0 {
				m.AcquireN = len(took)
				m.AcquireP50MS = milliseconds(speed.Percentile(took, 50))
				m.AcquireP99MS = milliseconds(speed.Percentile(took, 99))
			}
		}
		return nil
	})
}

// MeasureThroughput takes several samples of how many locks per second one client can acquire and
// release with 16 concurrent callers. It skips lock programs. Nothing else should run during the
// measurement.
func MeasureThroughput(ctx context.Context, r Run, m *figures.Measures) error {
	const callers, times = 16, 15
	if r.Scheme.Program != "" {
		// A lock program serves a single caller, and starting one per caller would measure process
		// overhead instead.
		return nil
	}
	return measure(ctx, r, agent.Config{Direct: true}, func(_ *backend, c *agent.Client) error {
		sample, err := sampleThroughput(c, callers, times, callers*times*c.TTL)
		if err == nil {
			m.PairsPerS = sample
		}
		return err
	})
}

// sampleThroughput measures several times how many locks per second c acquires and releases, if
// each of its callers takes a lock the given number of times. The timeout is for one sample.
func sampleThroughput(c *agent.Client, callers, times int, timeout time.Duration) (figures.Sample, error) {
	const repeats = 5
	var perSecond []float64
	for range 1 + repeats {
		_, total, err := c.Benchmark(times, callers, timeout)
		if err != nil {
			return figures.Sample{}, err
		}
		perSecond = append(perSecond, float64(callers*times)/total.Seconds())
	}
	return figures.SampleOf(perSecond[1:]), nil // the first sample includes connection setup
}

// MeasureDown measures how many acquisition attempts succeed with zero, one, two and three servers
// down. The leader is killed last, because [MeasureFailover] covers the time without a leader. If
// the servers cannot be killed, m receives only the first result.
func MeasureDown(ctx context.Context, r Run, m *figures.Measures) (err error) {
	const maxKilled, attempts = 3, 5
	defer func() {
		if err != nil && !errors.Is(err, masters.ErrUnsupported) {
			m.Down = nil // a partial list would suggest that the scheme has fewer servers
		}
	}()
	return measure(ctx, r, agent.Config{}, func(b *backend, c *agent.Client) error {
		m.Down = nil
		servers, err := b.leaderLast()
		if err != nil {
			return err
		}
		for killed := 0; killed <= min(maxKilled, len(servers)); killed++ {
			if killed > 0 {
				if _, err := servers[killed-1].Kill(); err != nil {
					return err
				}
			}
			a := figures.Availability{Tried: attempts}
			for range attempts {
				var grant *chaos.Grant
				stall := longestStall(func() { grant, err = c.Acquire(0, "") })
				if err != nil {
					return err
				}
				switch quorumIsUp := len(servers)-killed >= r.Scheme.Quorum(); {
				case grant.Granted:
					a.Granted++
					err = c.Release("")
				case quorumIsUp && stall > b.run.harmlessStall():
					err = stalled(stall, nil)
				case quorumIsUp && b.run.timedOut(grant):
					err = fmt.Errorf("the remaining masters were too slow: %s", grant.Why)
				}
				if err != nil {
					return err
				}
			}
			m.Down = append(m.Down, a)
		}
		return nil
	})
}

// leaderLast returns the servers in reverse order, with the leader moved to the end.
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

// MeasureFailover kills the leader, or the first master, and measures how long it takes a
// continuously retrying client to acquire the lock. A single-master scheme is given a fully
// synchronized replica, which the harness promotes immediately. That result excludes failure
// detection; [MeasureSentinel] includes it. If the servers do not support replicas, the error wraps
// [masters.ErrUnsupported].
func MeasureFailover(ctx context.Context, r Run, m *figures.Measures) error {
	return measure(ctx, r, agent.Config{}, func(b *backend, c *agent.Client) error {
		leader, err := b.Leader()
		if err != nil {
			return err
		}
		server, err := b.Master(leader)
		if err != nil {
			return err
		}
		replicated := len(b.masters) == 1
		if replicated {
			if b.masters[0].replica, err = b.masters[0].StartReplica(ctx); err != nil {
				return err
			}
		}
		if _, err := server.Kill(); err != nil {
			return err
		}
		// Start timing after Kill: Docker is slow to remove a container, and no client is trying to
		// acquire the lock during that time.
		start := b.Now()
		if replicated {
			if _, err := b.masters[0].promote(); err != nil {
				return err
			}
		}
		grant, err := c.Acquire(10*c.TTL, "")
		switch {
		case err != nil:
			return err
		case !grant.Granted:
			return fmt.Errorf("no grant after a failover: %s", grant.Why)
		}
		m.FailoverMS = milliseconds(grant.At - start)
		m.NoDetection = replicated
		return nil
	})
}

// measure runs a measurement with one client.
func measure(ctx context.Context, r Run, config agent.Config, run func(*backend, *agent.Client) error) error {
	r.Scenario = chaos.Scenario{
		Name:     "measure",
		TTL:      measuredLease,
		Durable:  r.Scenario.Durable,
		Sentinel: r.Scenario.Sentinel,
	}
	return measureUntilReached(ctx, r, config, run)
}

// measureUntilReached runs a measurement with the settings in r.Scenario, retrying like
// PlayUntilReached.
func measureUntilReached(ctx context.Context, r Run, config agent.Config, run func(*backend, *agent.Client) error) (err error) {
	r.Guard = chaos.NoGuard
	for tries := 1; ; tries++ {
		stall := longestStall(func() { err = measureOnce(ctx, r, config, run) })
		busy := stall > r.harmlessStall()
		dependsOnTimeouts := errors.Is(err, ErrNeverGranted) || err == nil && r.Scenario.Rule
		timedOut := dependsOnTimeouts && stall > agent.ShortTimeout(r.Scenario.TTL)
		switch {
		case timedOut && tries == maxTries:
			return stalled(stall, nil)
		case timedOut && ctx.Err() == nil:
			// Retry even after a success or a final error, since a timeout may have caused either.
		case err == nil || ctx.Err() != nil || isFinal(err):
			return err
		case tries == maxTries && busy:
			return stalled(stall, err)
		case tries == maxTries || !busy && r.Scheme.Program != "":
			// Without a stall, a lock program's failure is its own, and each retry could take ten
			// leases.
			return err
		}
		r = r.doubled()
	}
}

func measureOnce(ctx context.Context, r Run, config agent.Config, run func(*backend, *agent.Client) error) (err error) {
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
