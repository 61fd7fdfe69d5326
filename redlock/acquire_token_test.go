package redlock_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// Each acquisition is by a new client whose clock is an hour behind that of the last one. The counters are ahead of all clocks, so only
// they make the tokens increase.
func TestTokensIncreaseWhateverHappensToTheLock(t *testing.T) {
	c := startMasters(t, 5)
	clients := c.clients()
	var client *redlock.Client
	var l *redlock.Lock
	var section criticalSection
	behind := clock.NewSkewed(clock.System())
	next := func(t *testing.T) {
		t.Helper()
		behind.Step(-time.Hour)
		client = unstartedClient(t, clients, redlock.WithClock(behind))
		l = mustAcquire(t, client, "lock")
		section.enter(t, l)
	}
	// spread makes all masters know the token, of which a bare quorum is enough for a lock. Nothing of the client is under way then.
	spread := func(c *cluster) {
		c.t.Helper()
		eventually(c.t, "all masters know the token", func() bool {
			must(c.t, l.Extend(bounded(c.t)))
			return slices.Min(c.counters("lock")) >= l.Token()
		})
		must(c.t, client.Close())
	}
	c.set("{lock}:fence", late) // above the masters' clocks
	next(t)
	for _, event := range []struct {
		what   string
		happen func(c *cluster)
	}{
		{"released", func(c *cluster) { mustRelease(c.t, l) }},
		{"deleted", func(c *cluster) { spread(c); c.run("DEL lock") }},
		{"expired", func(c *cluster) { spread(c); c.run("PEXPIRE lock 1"); c.awaitFree() }},
		{"lost by two masters", func(c *cluster) { spread(c); c.run("FLUSHALL", 0, 1); mustRelease(c.t, l) }},
		{"lost by two other masters", func(c *cluster) { spread(c); c.run("FLUSHALL", 3, 4); mustRelease(c.t, l) }},
		{"on two masters that are killed", func(c *cluster) { spread(c); mustRelease(c.t, l); c.kill(1, 2); c.restart(1, 2) }},
		{"lost by a master that another client has now", func(c *cluster) {
			spread(c)
			mustRelease(c.t, l)
			c.run("FLUSHALL", 2)
			c.set("lock", "rival", 2)
		}},
		{"free again there", func(c *cluster) { mustRelease(c.t, l); c.run("DEL lock", 2) }},
		{"counted differently by all", func(c *cluster) {
			spread(c)
			mustRelease(c.t, l)
			c.setCounters("lock", l.Token(), l.Token()+1, l.Token()+2, l.Token()+3, l.Token()+4)
		}},
		{"extended", func(c *cluster) { must(c.t, l.Extend(bounded(c.t))); mustRelease(c.t, l) }},
	} {
		t.Run(event.what, func(t *testing.T) {
			event.happen(c.in(t))
			next(t)
		})
	}
}

func TestTokensIncreaseAfterAllCountersAreLost(t *testing.T) {
	m, client := clientInMemory(t)
	first := mustAcquire(t, client, "lock")
	mustRelease(t, first)
	m.clock.Advance(time.Millisecond)
	m.put("{lock}:fence", "", 0, 1, 2, 3, 4)
	if next := mustAcquire(t, m.client(t), "lock"); next.Token() <= first.Token() {
		t.Errorf("token %d after %d", next.Token(), first.Token())
	}
}

func TestTokenIgnoresAClientClockThatIsAhead(t *testing.T) {
	c := startMasters(t, 5)
	ahead := clock.NewSkewed(clock.System())
	ahead.Step(100 * 365 * 24 * time.Hour)
	l := mustAcquire(t, unstartedClient(t, c.clients(), redlock.WithClock(ahead)), "lock")
	if got := time.UnixMicro(l.Token()); time.Until(got) > 0 {
		t.Errorf("the token stands for %v", got)
	}
	mustRelease(t, l)
	if next := mustAcquire(t, c.client(), "lock"); next.Token() <= l.Token() {
		t.Errorf("token %d after %d", next.Token(), l.Token())
	}
}

func TestCounterOutlivesItsLockByTheRetention(t *testing.T) {
	m, client := clientInMemory(t)
	mustExpireIn := func(want time.Duration) {
		t.Helper()
		for i := range m.masters {
			if _, left, ok := m.masters[i].Store("lock").Get("{lock}:fence", m.now()); left != want || !ok {
				t.Errorf("master %d has a counter: %v, for %v; want %v", i, ok, left, want)
			}
		}
	}
	l := mustAcquire(t, client, "lock", redlock.WithFenceRetention(time.Hour))
	mustExpireIn(time.Hour)
	m.clock.Advance(time.Second)
	mustExpireIn(time.Hour - time.Second)
	must(t, l.Extend(t.Context()))
	mustExpireIn(time.Hour)
	mustRelease(t, l)
	m.clock.Advance(time.Hour + time.Millisecond)
	m.mustHave(t, "{lock}:fence", 0)
	mustAcquire(t, client, "lock", redlock.WithFenceRetention(0))
	mustExpireIn(0) // never
}

const largestToken = 1<<53 - 1 // the largest whole number in Lua

func TestAcquireIsRefusedAfterTheLargestToken(t *testing.T) {
	c := startMasters(t, 5)
	c.set("{lock}:fence", "9007199254740990")
	client := c.client()
	l := mustAcquire(t, client, "lock")
	mustEqual(t, "token", l.Token(), largestToken)
	must(t, l.Extend(bounded(t)))
	mustRelease(t, l)
	c.awaitFree()
	for range 2 {
		mustFailToAcquire(t, client, "lock", redlock.ErrNoQuorum)
	}
	must(t, client.Close()) // when every master has replied
	c.awaitFree()
	for i, n := range c.counters("lock") {
		if n != largestToken {
			t.Errorf("master %d counts %d", i, n)
		}
	}
}

// A client learns the masters' time from their replies. Only its first acquisition may need a second round trip.
func TestAcquireNeedsOneRoundTripWithAWrongClock(t *testing.T) {
	const year = 365 * 24 * time.Hour
	m, client := clientInMemory(t)
	mustRelease(t, mustAcquire(t, client, "lock"))
	for _, step := range []time.Duration{time.Second, -time.Hour, year, -2 * year} {
		m.clock.StepWall(step)
		m.clock.Advance(time.Second)
		m.put("{lock}:fence", "1", 0) // a master has missed the last grants
		l := mustAcquire(t, client, "lock")
		sent := m.requests(transport.OpAcquire, transport.OpConfirm)
		if r := sent[len(sent)-1]; r.Op != transport.OpAcquire || r.Token != m.now().UnixMicro() || l.Token() != r.Token {
			t.Errorf("after a step of %v: token %d after %v of %d", step, l.Token(), r.Op, r.Token)
		}
		mustRelease(t, l)
	}
}

// A master loses the first of two grants. Each grant is by a client with a wrong clock, and so is the one before.
func TestTokenDoesNotRepeatWhateverTheClientsClocksShow(t *testing.T) {
	for _, n := range []int{1, 5} {
		for _, wrong := range []time.Duration{-time.Second, -50 * time.Millisecond, 50 * time.Millisecond, time.Second} {
			for _, idle := range []bool{false, true} {
				m := newMemoryMasters(n)
				own := &driftingClock{Clock: m.clock}
				var clients [3]*redlock.Client
				for i := range clients {
					clients[i] = m.client(t, redlock.WithClock(own))
					if idle {
						mustRelease(t, mustAcquire(t, clients[i], "other"))
					}
				}
				m.clock.Advance(24 * time.Hour)
				own.gained = wrong
				grant := func(c *redlock.Client) redlock.Token {
					m.clock.Advance(time.Millisecond)
					l := mustAcquire(t, c, "lock")
					mustRelease(t, l)
					return l.Token()
				}
				grant(m.client(t))
				saved, lost := grant(clients[0]), grant(clients[1])
				for master := range n {
					m.put("{lock}:fence", fmt.Sprint(saved), master)
				}
				if next := grant(clients[2]); next <= lost {
					t.Errorf("%d masters, clocks wrong by %v, idle %v: token %d after %d", n, wrong, idle, next, lost)
				}
			}
		}
	}
}

type driftingClock struct {
	clock.Clock
	gained time.Duration
}

func (c *driftingClock) Now() clock.Reading { return c.Clock.Now().Add(c.gained) }

func TestAcquireNeedsOneRoundTripAfterAnIdleDay(t *testing.T) {
	m, client := clientInMemory(t)
	mustRelease(t, mustAcquire(t, client, "lock"))
	m.clock.Advance(24 * time.Hour)
	l := mustAcquire(t, client, "lock")
	sent := m.requests(transport.OpAcquire)
	mustEqual(t, "proposal", sent[len(sent)-1].Token, l.Token())
	mustEqual(t, "confirmations", len(m.requests(transport.OpConfirm)), 0)
}

// withoutTime stands for a server that allows TIME only in a script.
type withoutTime struct{ idleHook }

func (withoutTime) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		for _, cmd := range cmds {
			if cmd.Name() == "time" {
				cmd.Args()[0] = "no-time"
			}
		}
		return next(ctx, cmds)
	}
}

func TestStartLearnsTheTimeInAScript(t *testing.T) {
	c := start(t, embedded.Kind, 3, masters.NoPersistence)
	clients := c.clients()
	for i, client := range clients {
		must(t, second(c.masters[i].StepClock(bounded(t), -1900*time.Millisecond)))
		client.AddHook(withoutTime{})
	}
	client := unstartedClient(t, clients)
	must(t, client.Start(bounded(t)))
	if age := time.Since(time.UnixMicro(mustAcquire(t, client, "lock").Token())); age < 1800*time.Millisecond {
		t.Errorf("the token is only %v old, so it comes from this machine's clock", age)
	}
}

func TestConnectLearnsTheTimeOfTheMasters(t *testing.T) {
	ahead := clock.NewSkewed(clock.System())
	ahead.Step(transport.Tolerance * 9 / 10) // the masters would accept this time
	l := mustAcquire(t, startMasters(t, 3).connect(redlock.WithClock(ahead)), "lock")
	if by := time.Until(time.UnixMicro(l.Token())); by > 0 {
		t.Errorf("the token is %v ahead", by)
	}
}

func TestTokenIgnoresOneMasterClockThatIsAhead(t *testing.T) {
	c := start(t, embedded.Kind, 5, masters.NoPersistence)
	must(t, second(c.masters[0].StepClock(bounded(t), 1000*time.Hour)))
	client := c.client()
	confirmed := false
	trace := redlock.WithTrace(&redlock.Trace{RoundStarted: func(op redlock.Op, _ string) { confirmed = op == transport.OpConfirm }})
	eventually(t, "a token is right although that master is in its quorum", func() bool {
		l := mustAcquire(t, client, fmt.Sprint(time.Now().UnixNano()), trace)
		return confirmed && time.Until(time.UnixMicro(l.Token())) <= 0
	})
}

func TestAcquireKeepsOtherDataInTheCounterKey(t *testing.T) {
	c := startMasters(t, 5)
	c.run("RPUSH {lock}:fence theirs")
	for _, retention := range []time.Duration{0, time.Hour, redlock.DefaultFenceRetention} {
		client := c.client(redlock.WithTTL(time.Minute), redlock.WithMasterTimeout(time.Minute/2), redlock.WithFenceRetention(retention))
		_, err := client.TryAcquire(bounded(t), "lock")
		requireOnlyError(t, err, redlock.ErrNoQuorum)
		must(t, client.Close()) // when every master has replied
	}
	c.each(func(ctx context.Context, master *redis.Client) error {
		list, err := master.LRange(ctx, "{lock}:fence", 0, -1).Result()
		if !slices.Equal(list, []string{"theirs"}) {
			t.Errorf("the key has %q", list)
		}
		return err
	})
}

func TestDefaultRetentionFollowsTheLease(t *testing.T) {
	const lease = 1000 * time.Hour
	for name, option := range map[string]redlock.Option{"ttl": redlock.WithTTL(lease), "hold": redlock.WithMinHold(lease)} {
		m := newMemoryMasters(3)
		mustAcquire(t, m.client(t), name, option)
		mustEqual(t, name+": life of the counter", m.timeLeft(0, transport.CounterKey(name)), 2*lease)
	}
}

func TestCounterLivesForItsRetentionWhateverTheClientClockShows(t *testing.T) {
	const year = 365 * 24 * time.Hour
	c := startMasters(t, 1)
	mustRelease(t, mustAcquire(t, c.client(), "forever", redlock.WithFenceRetention(0)))
	c.setCounters("forever in 0.1", time.Now().UnixMicro())
	for _, wall := range []time.Time{time.Now(), time.Now().Add(year), time.Now().Add(-year), time.UnixMicro(2e16), time.UnixMicro(1)} {
		wrong := clock.NewSkewed(clock.System())
		wrong.Freeze(wall)
		for name, forever := range map[string]bool{"forever": true, "forever in 0.1": true, "default": false} {
			mustRelease(t, mustAcquire(t, unstartedClient(t, c.clients(), redlock.WithClock(wrong), redlock.WithTTL(2*time.Minute), redlock.WithMasterTimeout(time.Minute)), name))
			if left := c.direct[0].PTTL(bounded(t), transport.CounterKey(name)).Val(); forever != (left == -1) || left > 10*time.Minute {
				t.Errorf("at %v, the counter %q lives for %v", wall, name, left)
			}
		}
	}
}

// BenchmarkCounterMemory measures the memory of a counter on a redis-server. It reports what a master needs if each lock has a new name.
//
//	go test ./redlock -run '^$' -bench CounterMemory
func BenchmarkCounterMemory(b *testing.B) {
	c := startServers(b, 1)
	used := func() float64 {
		bytes, err := strconv.ParseFloat(c.direct[0].InfoMap(b.Context(), "memory").Item("Memory", "used_memory"), 64)
		must(b, err)
		return bytes
	}
	client := c.client(redlock.WithTTL(redlock.DefaultTTL), redlock.WithMasterTimeout(5*time.Second))
	mustRelease(b, mustAcquire(b, client, "first"))
	before := used()
	var names atomic.Int64
	b.SetParallelism(32)
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			if err := client.Do(b.Context(), fmt.Sprintf("order:%010d", names.Add(1)), func(context.Context, *redlock.Lock) error { return nil }); err != nil {
				b.Error(err)
			}
		}
	})
	each, life := (used()-before)/float64(b.N), c.direct[0].TTL(b.Context(), fmt.Sprintf("{order:%010d}:fence", b.N)).Val()
	b.ReportMetric(each, "B/counter")
	b.ReportMetric(life.Seconds(), "s/counter")
	for _, rate := range []float64{100, 1000, 10_000} {
		b.ReportMetric(each*life.Seconds()*rate/1e6, fmt.Sprintf("MB@%.0flocks/s", rate))
	}
}
