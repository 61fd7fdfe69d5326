package redlock_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testing/simredis"
	"github.com/quorumlock/quorumlock/redlock"
)

// These tests cover Trace.Outage and its default log. Those that replace the default logger cannot run
// in parallel.

// simServers is a set of simulated servers, named a:6379, b:6379 and so on, in virtual time.
type simServers struct {
	t       *testing.T
	servers []*simredis.Server
	links   []*simredis.Link
	clients []redis.UniversalClient

	// reports has a line for each call of simServers.note.
	reports journal
}

// withSimServers runs a test in a synctest bubble.
func withSimServers(t *testing.T, masters int, test func(*testing.T, *simServers)) {
	synctest.Test(t, func(t *testing.T) {
		network := simredis.NewNetwork(1)
		t.Cleanup(func() {
			network.Close()
			time.Sleep(time.Hour) // until go-redis's goroutines have exited
		})
		s := &simServers{t: t}
		for i := range masters {
			server := network.NewServer()
			server.SetAppendOnly(true) // so that it votes at once after a restart
			s.servers = append(s.servers, server)
			s.links = append(s.links, server.NewLink(time.Millisecond))
			s.clients = append(s.clients, s.open(i, fmt.Sprintf("%c:6379", 'a'+i)))
		}
		test(t, s)
	})
}

// open returns a go-redis client for a master, with the options that Connect would use.
func (s *simServers) open(master int, addr string) *redis.Client {
	o := s.links[master].Options()
	o.Addr, o.MaxRetries, o.DialerRetries, o.DialTimeout, o.ContextTimeoutEnabled = addr, -1, 1, time.Second, true
	o.PoolSize = 1000
	return open(s.t, *o)
}

// client returns a client with the default TTL that reports to s.reports, unless opts has a trace.
func (s *simServers) client(opts ...redlock.Option) *redlock.Client {
	defaults := []redlock.Option{redlock.WithClock(clock.Runtime()), redlock.WithTrace(&redlock.Trace{Outage: s.note})}
	client, err := redlock.New(s.clients, append(defaults, opts...)...)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { client.Close() })
	return client
}

func (s *simServers) note(master string, err error) {
	if master == "" {
		master = "quorum"
	}
	if err != nil {
		s.reports.add("%s down", master)
	} else {
		s.reports.add("%s back", master)
	}
}

// lockFor tries a lock ten times a second for d, whatever the results.
func lockFor(client *redlock.Client, d time.Duration) {
	for start := time.Now(); time.Since(start) < d; time.Sleep(100 * time.Millisecond) {
		client.Do(context.Background(), "lock", doNothing, redlock.WithMaxWait(0))
	}
}

// outageKinds has the ways in which a master can be down. Each returns a function that ends the outage.
var outageKinds = map[string]func(s *simServers, master int) (end func()){
	"dead": func(s *simServers, master int) func() { return s.servers[master].Stop() },
	"hung": func(s *simServers, master int) func() { return s.servers[master].Stall() },
	"partitioned": func(s *simServers, master int) func() {
		return s.links[master].Break(simredis.Fault{HoldsRequests: true, HoldsReplies: true})
	},
}

// forEachOutage runs a test for each kind of outage, which begin starts on one master.
func forEachOutage(t *testing.T, masters int, test func(t *testing.T, s *simServers, begin func(master int) (end func()))) {
	for name, kind := range outageKinds {
		t.Run(name, func(t *testing.T) {
			withSimServers(t, masters, func(t *testing.T, s *simServers) {
				test(t, s, func(master int) func() { return kind(s, master) })
			})
		})
	}
}

func TestOutageReportsAMasterOnceAfterThreeSecondsAndOnceWhenItIsBack(t *testing.T) {
	forEachOutage(t, 3, func(t *testing.T, s *simServers, begin func(int) func()) {
		client := s.client()
		lockFor(client, time.Second)

		for range 2 {
			end := begin(1)
			lockFor(client, 2900*time.Millisecond)
			s.reports.assertNewLines(t)
			lockFor(client, 2*time.Second)
			s.reports.assertNewLines(t, "b:6379 down")
			lockFor(client, time.Minute)
			s.reports.assertNewLines(t)

			end()
			lockFor(client, 2*time.Second)
			s.reports.assertNewLines(t, "b:6379 back")
		}
	})
}

func TestOutageReportsTheQuorum(t *testing.T) {
	forEachOutage(t, 3, func(t *testing.T, s *simServers, begin func(int) func()) {
		client := s.client()
		var ends []func()

		for master := range 3 {
			ends = append(ends, begin(master))
			lockFor(client, 10*time.Second)
		}
		for _, end := range ends {
			end()
			lockFor(client, 10*time.Second)
		}

		s.reports.assertNewLines(t,
			"a:6379 down", "b:6379 down", "quorum down", "c:6379 down",
			"a:6379 back", "b:6379 back", "quorum back", "c:6379 back")
	})
}

func TestOutageFollowsTheClientsQuorum(t *testing.T) {
	withSimServers(t, 3, func(t *testing.T, s *simServers) {
		s.servers[2].Stop()

		lockFor(s.client(redlock.WithQuorum(3)), 10*time.Second)

		s.reports.assertNewLines(t, "c:6379 down", "quorum down")
	})
}

func TestOutageReportsAMasterThatWasDownAtStart(t *testing.T) {
	forEachOutage(t, 3, func(t *testing.T, s *simServers, begin func(int) func()) {
		end := begin(0)
		client := s.client()
		require.NoError(t, client.Start(t.Context()))

		lockFor(client, 10*time.Second)
		end()
		lockFor(client, 10*time.Second)

		s.reports.assertNewLines(t, "a:6379 down", "a:6379 back")
	})
}

// A dialLog counts the lines that go-redis logs about the dials of simulated servers, whose errors have
// no address.
type dialLog struct{ atomic.Int64 }

func (l *dialLog) Printf(_ context.Context, format string, args ...any) {
	if strings.Contains(fmt.Sprintf(format, args...), "dial tcp: ") {
		l.Add(1)
	}
}

func TestOutageSinceStartSoonEndsTheLinesOfGoRedis(t *testing.T) {
	var lines dialLog
	redis.SetLogger(&lines)
	defer redis.SetLogger(noLog{})
	forEachOutage(t, 1, func(t *testing.T, s *simServers, begin func(int) func()) {
		end := begin(0)
		client := s.client()
		require.ErrorIs(t, client.Start(t.Context()), redlock.ErrNoQuorum)
		lockFor(client, 10*time.Second)
		lines.Store(0)

		lockFor(client, time.Minute)
		end()

		assert.NoError(t, client.Do(t.Context(), "other", doNothing, redlock.WithMaxWait(0)), "the first call afterward")
		assert.Zero(t, lines.Load())
	})
}

func TestOutageIsReportedWhateverTheClientDoes(t *testing.T) {
	uses := map[string]func(context.Context, *simServers, *redlock.Client){
		"extends": func(ctx context.Context, _ *simServers, client *redlock.Client) {
			client.Acquire(ctx, "lock", redlock.WithAutoExtend(redlock.NoLimit))
		},
		"waits": func(ctx context.Context, s *simServers, client *redlock.Client) {
			s.client(redlock.WithTrace(&redlock.Trace{Outage: func(string, error) {}})).
				Acquire(ctx, "lock", redlock.WithAutoExtend(redlock.NoLimit))
			client.Acquire(ctx, "lock")
		},
		"leads": func(ctx context.Context, _ *simServers, client *redlock.Client) {
			client.Lead(ctx, "lock", func(ctx context.Context, _ *redlock.Lock) error {
				<-ctx.Done()
				return nil
			})
		},
		"runs a job every minute": func(ctx context.Context, _ *simServers, client *redlock.Client) {
			client.Every(ctx, "lock", time.Minute, 0, func(context.Context, time.Time) error { return nil })
		},
		"gives up after 10 ms": func(ctx context.Context, _ *simServers, client *redlock.Client) {
			for ; ctx.Err() == nil; time.Sleep(time.Second) {
				hasty, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
				client.Do(hasty, "lock", doNothing)
				cancel()
			}
		},
	}
	captureDefaultLog(t) // Every's own lines
	for name, use := range uses {
		t.Run(name, func(t *testing.T) {
			forEachOutage(t, 3, func(t *testing.T, s *simServers, begin func(int) func()) {
				go use(t.Context(), s, s.client())
				time.Sleep(time.Second)

				end := begin(2)
				time.Sleep(3 * time.Minute)
				s.reports.assertNewLines(t, "c:6379 down")

				end()
				time.Sleep(time.Minute + time.Second)
				s.reports.assertNewLines(t, "c:6379 back")
			})
		})
	}
}

func TestOutageIgnoresAMasterThatAnswersBetweenShortOutages(t *testing.T) {
	forEachOutage(t, 3, func(t *testing.T, s *simServers, begin func(int) func()) {
		client := s.client()

		for range 20 {
			end := begin(0)
			lockFor(client, 1500*time.Millisecond)
			end()
			lockFor(client, 1500*time.Millisecond)
		}

		s.reports.assertNewLines(t)
	})
}

func TestOutageDoesNotCountIdleTime(t *testing.T) {
	withSimServers(t, 3, func(t *testing.T, s *simServers) {
		client := s.client()

		for range 2 {
			start := s.servers[0].Stop()
			client.Status(t.Context(), "lock") // unlike a release, it is never retried
			start()
			time.Sleep(time.Hour)
		}

		s.reports.assertNewLines(t)
	})
}

func TestOutageIgnoresCallersThatGiveUp(t *testing.T) {
	withSimServers(t, 1, func(t *testing.T, s *simServers) {
		s.links[0].SetTrip(50 * time.Millisecond)
		client := s.client()

		for range 100 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			require.ErrorIs(t, client.Do(ctx, "lock", doNothing), context.DeadlineExceeded)
			cancel()
			time.Sleep(100 * time.Millisecond)
		}

		s.reports.assertNewLines(t)
	})
}

func TestOutageIgnoresAnExhaustedPool(t *testing.T) {
	withSimServers(t, 1, func(t *testing.T, s *simServers) {
		// go-redis shares its pools' timers, so a real wait for a connection cannot run in a bubble.
		s.clients[0].AddHook(failingHook{err: redis.ErrPoolTimeout})

		lockFor(s.client(), 10*time.Second)

		s.reports.assertNewLines(t)
	})
}

func TestOutageIgnoresAClosedRedisClient(t *testing.T) {
	withSimServers(t, 1, func(t *testing.T, s *simServers) {
		client := s.client()
		require.NoError(t, s.clients[0].Close())

		lockFor(client, 10*time.Second)

		s.reports.assertNewLines(t)
	})
}

// requestsFail makes ten requests to one in-memory master fail with err, 2 s apart, and returns the
// number of reports. Each request takes the given time.
func requestsFail(t *testing.T, err error, takes time.Duration) (reports int) {
	m := newMemoryMasters(1)
	m.fault = failOn(err, 0)
	m.before = func(request) { m.clock.Advance(takes) }
	client := m.client(t, redlock.WithTrace(&redlock.Trace{Outage: func(string, error) { reports++ }}))
	for range 10 {
		client.Status(t.Context(), "lock")
		m.clock.Advance(2 * time.Second)
	}
	synctest.Wait()
	return reports
}

func TestOutageTellsAMasterThatIsDownFromOtherFailures(t *testing.T) {
	const masterAndQuorum = 2
	tests := map[string]struct {
		err   error
		takes time.Duration
		want  int
	}{
		"no answer":            {err: errRequestLost, want: masterAndQuorum},
		"loading":              {err: serverError("LOADING Redis is loading the dataset"), want: masterAndQuorum},
		"a wrong password":     {err: serverError("WRONGPASS invalid username-password pair"), want: masterAndQuorum},
		"the client is paused": {err: errRequestLost, takes: time.Minute},
		"an error as answer":   {err: wrongType},
		"an unfit master":      {err: redlock.Finding{Code: redlock.FindingReplica, Err: errCaller}},
	}
	for name, test := range tests {
		t.Run(name, inBubble(func(t *testing.T) {
			assert.Equal(t, test.want, requestsFail(t, test.err, test.takes))
		}))
	}
}

// Slow extensions wait for the rest of the lease, so on dead connections they fail long after the master
// is back.
func TestOutageIgnoresFailuresFromBeforeTheMastersReturn(t *testing.T) {
	withSimServers(t, 1, func(t *testing.T, s *simServers) {
		const ttl = 2 * time.Minute // leaves each slow round its full timeout
		client := s.client(redlock.WithTTL(ttl), redlock.WithMasterTimeout(time.Second))
		l := mustAcquire(t, client, "lock")
		heal := s.links[0].Break(simredis.Fault{HoldsReplies: true, Accepts: true})
		for range 20 {
			require.ErrorIs(t, l.Extend(t.Context()), redlock.ErrNoQuorum)
		}

		s.links[0].Drop()
		heal()
		lockFor(client, 2*time.Second)
		time.Sleep(ttl)

		s.reports.assertNewLines(t, "a:6379 down", "quorum down", "a:6379 back", "quorum back")
	})
}

func TestOutageIsNotReportedAfterClose(t *testing.T) {
	withSimServers(t, 1, func(t *testing.T, s *simServers) {
		client := s.client()
		l := mustAcquire(t, client, "lock")
		s.servers[0].Stop()
		require.NoError(t, client.Close())

		for range 5 {
			time.Sleep(time.Second)
			require.ErrorIs(t, l.Extend(t.Context()), redlock.ErrNoQuorum)
			synctest.Wait()
		}

		s.reports.assertNewLines(t)
	})
}

func TestOutageCallbackThatBlocksDelaysNoLockAndThenGetsTheCurrentState(t *testing.T) {
	withSimServers(t, 3, func(t *testing.T, s *simServers) {
		unblock := make(chan struct{})
		client := s.client(redlock.WithTrace(&redlock.Trace{Outage: func(master string, err error) {
			s.note(master, err)
			<-unblock
		}}))

		for range 3 {
			start := s.servers[0].Stop()
			lockFor(client, 10*time.Second)
			start()
			lockFor(client, 10*time.Second)
		}
		require.NoError(t, client.Do(t.Context(), "lock", doNothing))
		s.reports.assertNewLines(t, "a:6379 down")
		close(unblock)
		synctest.Wait()

		s.reports.assertNewLines(t, "a:6379 back")
	})
}

func TestOutageCallbackMayPanic(t *testing.T) {
	log := captureDefaultLog(t)
	withSimServers(t, 1, func(t *testing.T, s *simServers) {
		client := s.client(redlock.WithTrace(&redlock.Trace{Outage: func(master string, err error) {
			s.note(master, err)
			panic("a bug")
		}}))
		s.servers[0].Stop()

		lockFor(client, 10*time.Second)

		s.reports.assertNewLines(t, "a:6379 down", "quorum down")
		lines := log.next()
		require.Len(t, lines, 2)
		assert.Contains(t, lines[0], `level=ERROR msg="redlock: the trace's Outage callback panicked" panic="a bug" stack=`)
	})
}

func TestOutageShowsNoPasswordFromAnAddress(t *testing.T) {
	withSimServers(t, 1, func(t *testing.T, s *simServers) {
		const url = "redis://user:secret@host:6379" // a mistake, because go-redis expects host:port
		s.clients[0] = s.open(0, url)
		s.clients[0].AddHook(failingHook{err: fmt.Errorf("address %s: too many colons", url)})
		trace := &redlock.Trace{Outage: func(master string, err error) { s.reports.add("%q %v", master, err) }}

		lockFor(s.client(redlock.WithTrace(trace)), 10*time.Second)

		s.reports.assertNewLines(t,
			`"redis://host:6379" address redis://host:6379: too many colons`,
			`"" 0 of 1 masters answer, need 1`)
	})
}

// A failingHook fails every command that is not part of a pipeline.
type failingHook struct {
	idleHook
	err error
}

func (h failingHook) ProcessHook(redis.ProcessHook) redis.ProcessHook {
	return func(context.Context, redis.Cmder) error { return h.err }
}

func TestOutageIsLoggedUnlessTheClientsTraceHasTheCallback(t *testing.T) {
	logged := []string{
		`level=WARN msg="redlock: master is down" addr=a:6379 err="dial tcp: connection refused"`,
		`level=ERROR msg="redlock: quorum is down" err="0 of 1 masters answer, need 1"`,
		`level=WARN msg="redlock: master is back" addr=a:6379`,
		`level=WARN msg="redlock: quorum is back"`,
	}
	metrics := &redlock.Trace{Refused: func(string, error) {}, MasterAnswered: func(redlock.Op, string, int, time.Duration, error) {}}
	tests := map[string]struct {
		trace *redlock.Trace
		want  []string
	}{
		"no callbacks":      {trace: new(redlock.Trace), want: logged},
		"other callbacks":   {trace: redlock.JoinTraces(metrics, metrics), want: logged},
		"an empty callback": {trace: &redlock.Trace{Outage: func(string, error) {}}},
		"another logger":    {trace: redlock.JoinTraces(metrics, redlock.LogTrace(slog.New(slog.DiscardHandler)))},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			withSimServers(t, 1, func(t *testing.T, s *simServers) {
				client := s.client(redlock.WithTrace(test.trace))
				log := captureDefaultLog(t) // a service may set its logger after it has connected

				start := s.servers[0].Stop()
				lockFor(client, 10*time.Second)
				start()
				lockFor(client, 10*time.Second)

				log.assertNewLines(t, test.want...)
			})
		})
	}
}

// The harness and package redlocktest use such masters.
func TestOutageOfInMemoryMastersIsNotLogged(t *testing.T) {
	log, m := captureDefaultLog(t), newMemoryMasters(1)
	m.fault = failOn(errRequestLost, 0)
	client := m.client(t)

	for range 10 {
		mustFailToAcquire(t, client, "lock", redlock.ErrNoQuorum)
		m.clock.Advance(2 * time.Second)
	}
	require.NoError(t, client.Close()) // waits for any report

	log.assertNewLines(t)
}
