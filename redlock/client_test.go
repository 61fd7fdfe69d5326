package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/internal/testnet"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// losses are the ways in which a holder loses its lock, with the error that it gets.
var losses = map[error]func(m *memoryMasters, l *redlock.Lock){
	redlock.ErrExpired: func(m *memoryMasters, l *redlock.Lock) { m.clock.Advance(l.Remaining()) },
	redlock.ErrLost: func(m *memoryMasters, l *redlock.Lock) {
		m.clock.Advance(time.Second)
		m.put(l.Name(), "rival", 0, 1, 2)
		l.Extend(context.Background())
	},
}

func TestDoRunsTheFunctionUnderTheLock(t *testing.T) {
	m := newMemoryMasters(5)
	if err := m.client(t).Do(t.Context(), "lock", func(ctx context.Context, l *redlock.Lock) error {
		if m.held("lock") != 5 || l.Err() != nil || ctx.Err() != nil || l.Token() == 0 {
			t.Errorf("%d masters have it, %v, %v, token %d", m.held("lock"), l.Err(), ctx.Err(), l.Token())
		}
		return errOwn
	}); err != errOwn {
		t.Errorf("Do returned %v", err)
	}
	m.mustHave(t, "lock", 0)
}

func TestDoReleasesTheLockIfTheFunctionDoesNotReturn(t *testing.T) {
	for what, test := range map[string]struct {
		end       func()
		recovered any
	}{"panic": {func() { panic(errOwn) }, errOwn}, "Goexit": {runtime.Goexit, nil}} {
		m, client := clientInMemory(t)
		returned, recovered := false, make(chan any)
		go func() {
			defer func() { recovered <- recover() }()
			client.Do(context.Background(), "lock", func(context.Context, *redlock.Lock) error { test.end(); return nil })
			returned = true
		}()
		if got := <-recovered; got != test.recovered || returned || m.held("lock") != 0 {
			t.Errorf("%s: recovered %v, Do returned: %v, %d masters have the lock", what, got, returned, m.held("lock"))
		}
	}
}

func TestDoReturnsAnErrorIfTheLockWasLost(t *testing.T) {
	for want, lose := range losses {
		for _, own := range []error{nil, errOwn} {
			for _, opts := range [][]redlock.Option{nil, {redlock.WithBackgroundRelease()}} {
				m := newMemoryMasters(5)
				err := m.client(t, opts...).Do(t.Context(), "lock", func(ctx context.Context, l *redlock.Lock) error {
					lose(m, l)
					<-ctx.Done()
					mustBe(t, context.Cause(ctx), want)
					return own
				})
				mustBe(t, err, want)
				if own != nil {
					mustBe(t, err, own)
					mustHaveOutcome(t, err, nil)
				} else {
					mustHaveOutcome(t, err, redlock.ErrFinishedLate)
				}
			}
		}
	}
}

func TestDoEndsItsContextWithTheCallers(t *testing.T) {
	type key struct{}
	m := newMemoryMasters(5)
	ctx, cancel := context.WithCancelCause(context.WithValue(t.Context(), key{}, "value"))
	mustBe(t, m.client(t).Do(ctx, "lock", func(ctx context.Context, l *redlock.Lock) error {
		mustEqual(t, "the caller's value", ctx.Value(key{}), "value")
		cancel(errOwn)
		<-ctx.Done()
		mustBe(t, context.Cause(ctx), errOwn)
		must(t, l.Err()) // the lock itself is valid
		return ctx.Err()
	}), context.Canceled)
	m.mustHave(t, "lock", 0)
}

// Unlike that of Do, the context of Acquire bounds the wait, and not the lock.
func TestAcquireReturnsALockThatOutlivesItsContext(t *testing.T) {
	m := newMemoryMasters(5)
	ctx, cancel := context.WithCancel(t.Context())
	l := try(t, ctx, m.client(t), "lock")
	cancel()
	must(t, l.Context().Err())
	must(t, l.Err())
}

func TestDoRunsNothingWithoutTheLock(t *testing.T) {
	m := newMemoryMasters(5)
	m.put("lock", "rival", 0, 1, 2)
	ctx, cancel := context.WithCancel(t.Context())
	m.before = func(request) { cancel() }
	mustBe(t, m.client(t).Do(ctx, "lock", mustNotRun(t)), context.Canceled)
}

func TestDoReturnsNoErrorOfTheRelease(t *testing.T) {
	m, client := clientInMemory(t)
	must(t, client.Do(t.Context(), "lock", func(ctx context.Context, l *redlock.Lock) error { return l.Release(ctx) }))
	must(t, client.Do(t.Context(), "lock", func(context.Context, *redlock.Lock) error {
		m.fault = on(errReplyLost, 0, 1, 2)
		return nil
	}))
}

func TestDoReturnsBeforeABackgroundReleaseIsConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(5)
		m.delays = make([]time.Duration, 5)
		must(t, m.client(t, redlock.WithBackgroundRelease()).Do(t.Context(), "lock", func(context.Context, *redlock.Lock) error {
			for i := range m.delays {
				m.delays[i] = time.Millisecond // which does not pass: a caller that waited would hang
			}
			return nil
		}))
		mustHaveSent(t, m, transport.OpRelease, "lock")
	})
}

// The next request follows the background release on the same connections.
func TestDoIsGrantedAtOnceAfterABackgroundRelease(t *testing.T) {
	c := startMasters(t, 5)
	client := newClient(t, c.warm(c.clients()), redlock.WithBackgroundRelease(),
		redlock.WithTrace(&redlock.Trace{Refused: func(_ string, err error) { t.Errorf("an attempt was refused: %v", err) }}))
	var section criticalSection
	for range 100 {
		for _, end := range []func(context.Context, *redlock.Lock) error{
			func(context.Context, *redlock.Lock) error { return nil },
			func(ctx context.Context, l *redlock.Lock) error { return l.Extend(ctx) },
			func(ctx context.Context, l *redlock.Lock) error { return l.Release(ctx) },
			func(context.Context, *redlock.Lock) error { panic(errOwn) },
		} {
			func() {
				defer func() {
					if p := recover(); p != nil && p != errOwn {
						panic(p)
					}
				}()
				must(t, client.Do(bounded(t), "lock", func(ctx context.Context, l *redlock.Lock) error {
					section.enter(t, l)
					return end(ctx, l)
				}))
			}()
		}
	}
	must(t, client.Close())
	c.mustBeFree()
}

// mustHaveOutcome checks that err matches no other outcome than want, which is ErrNotRun, ErrFinishedLate or nil.
func mustHaveOutcome(t *testing.T, err, want error) {
	t.Helper()
	for _, outcome := range []error{redlock.ErrNotRun, redlock.ErrFinishedLate} {
		if is := errors.Is(err, outcome); is != (outcome == want) {
			t.Errorf("%v matches %q: %v", err, outcome, is)
		}
	}
}

func TestDoSaysThatTheFunctionHasNotRun(t *testing.T) {
	for reason, prepare := range map[error]func(*memoryMasters, *redlock.Client, context.CancelFunc){
		redlock.ErrHeld:     func(m *memoryMasters, _ *redlock.Client, _ context.CancelFunc) { m.put("lock", "rival", 0, 1, 2) },
		redlock.ErrNoQuorum: func(m *memoryMasters, _ *redlock.Client, _ context.CancelFunc) { m.fault = on(errRequestLost, 0, 1, 2) },
		redlock.ErrClosed:   func(_ *memoryMasters, c *redlock.Client, _ context.CancelFunc) { c.Close() },
		context.Canceled:    func(_ *memoryMasters, _ *redlock.Client, cancel context.CancelFunc) { cancel() },
		redlock.ErrExpired: func(m *memoryMasters, _ *redlock.Client, _ context.CancelFunc) {
			m.before = func(request) { m.clock.Advance(100 * time.Millisecond) }
		},
	} {
		m := newMemoryMasters(5)
		client := m.client(t, redlock.WithMaxWait(0), redlock.WithDriftFactor(0.99))
		ctx, cancel := context.WithCancel(t.Context())
		prepare(m, client, cancel)
		err := client.Do(ctx, "lock", mustNotRun(t))
		mustBe(t, err, reason)
		mustHaveOutcome(t, err, redlock.ErrNotRun)
		cancel()
	}
}

// The outer function may have done a part of its work, whatever has become of the inner one.
func TestDoDoesNotTakeOverTheOutcomeOfAnotherCall(t *testing.T) {
	m := newMemoryMasters(5)
	client := m.client(t, redlock.WithMaxWait(0))
	m.put("taken", "rival", 0, 1, 2)
	notRun := client.Do(t.Context(), "taken", mustNotRun(t))
	late := client.Do(t.Context(), "slow", func(_ context.Context, l *redlock.Lock) error { m.clock.Advance(l.Remaining()); return nil })
	for inner, reason := range map[*error]error{&notRun: redlock.ErrHeld, &late: redlock.ErrExpired} {
		for _, call := range []func(context.Context, string, func(context.Context, *redlock.Lock) error, ...redlock.Option) error{client.Do, client.Lead} {
			err := call(t.Context(), "lock", func(context.Context, *redlock.Lock) error { return errors.Join(errOwn, *inner) })
			mustBe(t, err, errOwn, reason, *inner)
			mustHaveOutcome(t, err, nil)
			if _, ok := errors.AsType[*redlock.QuorumError](err); ok != (reason == redlock.ErrHeld) {
				t.Errorf("%v has a QuorumError: %v", err, ok)
			}

			group, cancel := context.WithCancelCause(t.Context()) // as errgroup does
			cancel(*inner)
			err = call(group, "lock", mustNotRun(t))
			mustBe(t, err, context.Canceled, reason)
			mustHaveOutcome(t, err, redlock.ErrNotRun)
		}
	}
}

func list(clients ...redis.UniversalClient) []redis.UniversalClient { return clients }

type streamedLogin struct{}

func (streamedLogin) Subscribe(auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	return auth.NewBasicCredentials("default", "any"), func() error { return nil }, nil
}

// pipelining returns a client whose commands return before their replies.
func pipelining(inner redis.UniversalClient) redis.UniversalClient {
	client, err := inner.AsyncAutoPipeline()
	if err != nil {
		panic(err)
	}
	return client
}

// forEachKindOfClient runs a test on two new servers for each way in which the transport uses a client.
func forEachKindOfClient(t *testing.T, test func(t *testing.T, c *cluster, open func(redis.Options) redis.UniversalClient)) {
	for name, build := range map[string]func(redis.Options) redis.UniversalClient{
		"plain":               func(o redis.Options) redis.UniversalClient { return redis.NewClient(&o) },
		"wrapped":             func(o redis.Options) redis.UniversalClient { return resendingClient{redis.NewClient(&o)} },
		"automatic pipelines": func(o redis.Options) redis.UniversalClient { return pipelining(redis.NewClient(&o)) },
		"streamed login": func(o redis.Options) redis.UniversalClient {
			o.StreamingCredentialsProvider = streamedLogin{}
			return redis.NewClient(&o)
		},
		"cluster": func(o redis.Options) redis.UniversalClient {
			return redis.NewClusterClient(&redis.ClusterOptions{Dialer: o.Dialer, OnConnect: o.OnConnect,
				ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
					return []redis.ClusterSlot{{End: 16383, Nodes: []redis.ClusterNode{{Addr: o.Addr}}}}, nil
				}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := startMasters(t, 2)
			test(t, c, func(o redis.Options) redis.UniversalClient {
				client := build(o)
				t.Cleanup(func() { transport.Unwrap(client).Close() })
				return client
			})
		})
	}
}

// movingAddress returns options that lead to the first master. After move, new connections lead to the second.
func movingAddress(c *cluster) (o redis.Options, move func()) {
	var target atomic.Int32
	return redis.Options{Addr: c.addrs()[0], Dialer: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, c.addrs()[target.Load()])
	}}, func() { target.Store(1) }
}

func TestNewRefusesUnsafeClients(t *testing.T) {
	ring := redis.NewRing(&redis.RingOptions{})
	defer ring.Close()
	addrs := startMasters(t, 1).addrs()
	clusterClient := func(random bool) redis.UniversalClient {
		client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs, RouteRandomly: random})
		t.Cleanup(func() { client.Close() })
		return client
	}
	multi, err := redis.NewMultiDBClient(bounded(t), &redis.MultiDBOptions{Clients: []redis.MultiDBClientConfig{{Options: &redis.Options{Addr: addrs[0]}}}})
	must(t, err)
	defer multi.Close()
	type unexported struct{ *resendingClient }
	for text, clients := range map[string][]redis.UniversalClient{
		"is a redis.Ring":          list(ring),
		"moves a lock":             list(unexported{&resendingClient{ring}}),
		"is a redis.MultiDBClient": list(multi),
		"may move a lock":          list(unexported{&resendingClient{multi}}),
		"to another server":        list(pipelining(multi)),
		"same cluster":             list(resendingClient{clusterClient(true)}, clusterClient(false)),
	} {
		_, err := redlock.New(clients)
		mustBe(t, err, redlock.ErrInvalid)
		mustMention(t, err, text)
	}
}

func TestAcquireCountsTheServerOfTheConnectionThatVoted(t *testing.T) {
	forEachKindOfClient(t, func(t *testing.T, c *cluster, open func(redis.Options) redis.UniversalClient) {
		o, move := movingAddress(c)
		moved := open(o)
		must(t, transport.Unwrap(moved).Ping(bounded(t)).Err())
		move()
		mustFail(t, newClient(t, list(c.clients()[0], moved)), "lock", redlock.ErrNoQuorum)
	})
}

func TestClientLeavesADemotedMaster(t *testing.T) {
	testenv.RedisServer(t)
	forEachKindOfClient(t, func(t *testing.T, c *cluster, open func(redis.Options) redis.UniversalClient) {
		subscribed := func(i int) bool { return len(c.direct[i].PubSubChannels(bounded(t), "quorumlock:*").Val()) > 0 }
		o, move := movingAddress(c)
		client := newClient(t, list(open(o)))
		c.set("held", "rival")
		acquiring(bounded(t), client.Acquire, "held")
		eventually(t, "the client subscribes", func() bool { return subscribed(0) })
		move()
		c.run("REPLICAOF "+strings.Replace(c.addrs()[1], ":", " ", 1), 0)
		take(t, client, "lock")
		eventually(t, "the subscription moves", func() bool { return subscribed(1) && !subscribed(0) })
	})
}

func TestClientSendsABatchAgainIfItsConnectionBreaks(t *testing.T) {
	forEachKindOfClient(t, func(t *testing.T, c *cluster, open func(redis.Options) redis.UniversalClient) {
		proxies, _ := c.proxied()
		client := newClient(t, list(open(redis.Options{Addr: proxies[0].Addr()})))
		drop(t, take(t, client, "lock"))
		proxies[0].LoseReply()
		l, err := client.TryAcquire(bounded(t), "lock")
		must(t, err)
		proxies[0].LoseReply()
		must(t, l.Release(bounded(t)))
	})
}

// A droppedConn loses what is written to it once its firewall has dropped it.
type droppedConn struct {
	net.Conn
	dropped func() bool
	writes  *atomic.Int32 // counts the lost script calls
}

func (c droppedConn) Write(p []byte) (int, error) {
	if !c.dropped() {
		return c.Conn.Write(p)
	}
	if strings.Contains(string(p), "eval") {
		c.writes.Add(1)
	}
	return len(p), nil
}

func TestClientDoesNotTryOneDeadConnectionAfterTheOther(t *testing.T) {
	forEachKindOfClient(t, func(t *testing.T, c *cluster, open func(redis.Options) redis.UniversalClient) {
		// The client waits only briefly for its probes. If a busy machine delays them, the test begins again with a new client.
		eventually(t, "exactly one batch is sent on a dead connection", func() bool {
			n := batchesOnDeadConnections(t, c, open)
			t.Logf("%d batches were sent on dead connections", n)
			return n == 1
		})
	})
}

// batchesOnDeadConnections drops the idle connections of a new client, takes a lock, and returns how many batches were lost.
func batchesOnDeadConnections(t *testing.T, c *cluster, open func(redis.Options) redis.UniversalClient) int32 {
	const idle = 8
	var drops, lost atomic.Int32
	var wire recorder
	master := open(redis.Options{Addr: c.addrs()[0], Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := wire.dial(ctx, network, addr)
		before := drops.Load()
		return droppedConn{conn, func() bool { return drops.Load() > before }, &lost}, err
	}})
	client := newClient(t, list(master), redlock.WithMasterTimeout(200*time.Millisecond))
	name := fmt.Sprint(rand.Uint64()) // an earlier client still has its locks
	take(t, client, "before "+name)
	var users sync.WaitGroup
	for range idle {
		users.Go(func() { transport.Unwrap(master).BLPop(bounded(t), time.Minute, "list") })
	}
	eventually(t, "each has a connection", func() bool { return wire.count("blpop") == idle })
	c.run("RPUSH list"+strings.Repeat(" item", idle), 0)
	users.Wait()
	drops.Add(1)
	take(t, client, "after "+name)
	return lost.Load()
}

func TestHandshakeOutlastsItsBatchAndSendsNoLateAcquire(t *testing.T) {
	forEachKindOfClient(t, func(t *testing.T, c *cluster, open func(redis.Options) redis.UniversalClient) {
		finish := make(chan struct{})
		master := open(redis.Options{Addr: c.addrs()[0], OnConnect: func(context.Context, *redis.Conn) error { <-finish; return nil }})
		var settled atomic.Bool
		client := observed(t, list(master), func(int, *transport.Call) {}, func(int, *transport.Call) { settled.Store(true) },
			redlock.WithMasterTimeout(200*time.Millisecond))
		_, err := client.TryAcquire(bounded(t), "late")
		mustBe(t, err, os.ErrDeadlineExceeded)
		eventually(t, "the batch ends", settled.Load)
		close(finish)
		take(t, client, "lock")
		if c.counters("late")[0] != 0 {
			t.Error("the acquire was sent after its deadline")
		}
	})
}

func TestAcquireReturnsIfTheRedisClientIsClosed(t *testing.T) {
	forEachKindOfClient(t, func(t *testing.T, c *cluster, open func(redis.Options) redis.UniversalClient) {
		master := open(redis.Options{Addr: c.addrs()[0]})
		client := newClient(t, list(master))
		drop(t, take(t, client, "lock"))
		must(t, transport.Unwrap(master).Close())
		ctx := bounded(t)
		_, err := client.Acquire(ctx, "lock")
		mustBe(t, err, redis.ErrClosed)
		must(t, ctx.Err())
	})
}

// blockingHook blocks the first script call until the test ends.
type blockingHook struct {
	idleHook
	end  <-chan struct{}
	used atomic.Bool
}

func (h *blockingHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if cmd.Name() == "evalsha" && !h.used.Swap(true) {
			<-h.end
		}
		return next(ctx, cmd)
	}
}

func TestHooksRunAndCannotBlockAMaster(t *testing.T) {
	forEachKindOfClient(t, func(t *testing.T, c *cluster, open func(redis.Options) redis.UniversalClient) {
		master, hook := open(redis.Options{Addr: c.addrs()[0]}), &blockingHook{end: t.Context().Done()}
		master.AddHook(hook)
		take(t, newClient(t, list(master), redlock.WithMasterTimeout(200*time.Millisecond)), "lock")
		if !hook.used.Load() {
			t.Error("the hook did not run")
		}
	})
}

func TestReleaseAfterCloseDeletesTheKeyAndReturnsItsConnection(t *testing.T) {
	c := startMasters(t, 1)
	clients := c.clients()
	client := newClient(t, clients)
	l := take(t, client, "lock")
	must(t, client.Close())
	must(t, l.Release(bounded(t)))
	c.mustBeFree()
	eventually(t, "the pool has it", func() bool { s := clients[0].PoolStats(); return s.IdleConns == s.TotalConns })
}

func TestAcquireNamesWhatKeepsItFromAMaster(t *testing.T) {
	c := startServers(t, 1)
	fails := func(master *redis.Client, text string) {
		t.Helper()
		client := newClient(t, list(master), redlock.WithMasterTimeout(200*time.Millisecond))
		eventually(t, "the error has "+text, func() bool { // on a busy machine, an attempt may time out instead
			_, err := client.TryAcquire(bounded(t), "job")
			return err != nil && strings.Contains(err.Error(), text)
		})
	}
	addr := c.addrs()[0]
	c.run("ACL SETUSER orders on >secret ~order:* +@all")
	fails(open(t, redis.Options{Addr: addr, Username: "orders", Password: "secret"}), "'~job' '~{job}:fence'")

	small := open(t, redis.Options{Addr: addr, PoolSize: 1})
	conn := small.Conn()
	defer conn.Close()
	must(t, conn.Ping(bounded(t)).Err())
	fails(small, "enlarge the pool")

	c.run("CONFIG SET maxclients 1")
	fails(open(t, redis.Options{Addr: addr}), "maxclients")
}

func TestNewAcceptsClusterClientThatReadsFromReplicas(t *testing.T) {
	addrs := startMasters(t, 1).addrs()
	master := redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs, ReadOnly: true, RouteByLatency: true, RouteRandomly: true})
	defer master.Close()
	client, err := redlock.New([]redis.UniversalClient{master})
	must(t, err)
	client.Close()
}

func TestCloseReturnsWhileMastersAreStopped(t *testing.T) {
	c := startMasters(t, 5)
	client := newClient(t, c.warm(c.clients()), redlock.WithMasterTimeout(500*time.Millisecond))
	c.set("lock", "rival")
	waiting := acquiring(bounded(t), client.Acquire, "lock")
	c.awaitWaiters("lock", 1)
	c.pause(0, 1, 2)
	_, err := client.TryAcquire(bounded(t), "another lock")
	mustBe(t, err, redlock.ErrNoQuorum)
	must(t, client.Close())
	mustBe(t, (<-waiting).err, redlock.ErrClosed)
	c.resume(0, 1, 2)
}

// While a client is closed, 50 callers do everything at once. Each call returns a lock or an error.
func TestCloseLeavesNothingRunning(t *testing.T) { closeDuringCalls(t, 2) }

func closeDuringCalls(t *testing.T, rounds int) {
	c := startMasters(t, 5)
	clients := c.warm(c.clients())
	before := testenv.ClientGoroutines()
	for round := range rounds {
		client, err := redlock.New(clients, redlock.WithTTL(time.Second), redlock.WithAutoExtend(time.Minute), redlock.WithReentrant())
		must(t, err)
		var callers sync.WaitGroup
		closed, closing := context.WithCancel(t.Context())
		for caller := range 50 {
			callers.Go(func() {
				random := rand.New(rand.NewPCG(uint64(round), uint64(caller)))
				for closed.Err() == nil {
					callOnce(client, random)
				}
			})
		}
		eventually(t, "there is traffic", func() bool { return len(c.locks()) > 0 })
		must(t, client.Close())
		closing()
		callers.Wait()
		if _, err := client.TryAcquire(bounded(t), "lock"); !errors.Is(err, redlock.ErrClosed) {
			t.Errorf("a closed client returns %v", err)
		}
	}
	testenv.NoMoreClientGoroutines(t, before)
	c.awaitFree()
}

// callOnce makes a random call with a random deadline.
func callOnce(client *redlock.Client, random *rand.Rand) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(random.IntN(int(300*time.Millisecond))))
	defer cancel()
	name := fmt.Sprint("lock ", random.IntN(5))
	switch random.IntN(4) {
	case 0:
		client.Do(ctx, name, func(ctx context.Context, _ *redlock.Lock) error {
			return client.Do(ctx, name, func(ctx context.Context, l *redlock.Lock) error { return l.Extend(ctx) })
		})
	case 1:
		if ls, err := client.AcquireAll(ctx, []string{name, "lock 5"}); err == nil {
			go ls.Extend(ctx)
			ls.Release(ctx)
		}
	case 2:
		client.TryAcquire(ctx, name) // and never release it
	case 3:
		if l, err := client.Acquire(ctx, name); err == nil {
			for range 3 {
				go l.Release(ctx)
			}
		}
	}
}

// Close ends the connections that Connect has made. A call that finds the client closed still needs them to take its grants back.
func TestCloseWaitsForCallsThatAcquire(t *testing.T) {
	m, client := clientInMemory(t)
	closed := make(chan error, 1)
	closeMeanwhile := func(context.Context, string) func(redlock.Token, error) {
		go func() { closed <- client.Close() }()
		eventually(t, "Close waits or returns", func() bool { return m.clock.Waiters() > 0 || len(closed) > 0 })
		if len(closed) > 0 {
			t.Error("Close has returned before the call")
		}
		return nil
	}
	_, err := client.TryAcquire(bounded(t), "lock", redlock.WithTrace(&redlock.Trace{Acquiring: closeMeanwhile}))
	mustBe(t, err, redlock.ErrClosed)
	must(t, <-closed)
	m.mustHave(t, "lock", 0)
}

// The key would keep a master from other clients for the rest of the lease.
func TestCloseEndsAPlannedRepair(t *testing.T) {
	m, client := clientInMemory(t)
	m.fault = only(transport.OpAcquire, on(errRequestLost, 4))
	take(t, client, "lock")
	must(t, client.Close())
	m.clock.Advance(time.Second)
	m.mustHave(t, "lock", 4)
}

// A prefixHook puts "shop:" before each key, and keeps the commands that it has seen.
type prefixHook struct {
	idleHook
	mu   sync.Mutex
	seen map[redis.Cmder]string // with the arguments of that time
}

func (h *prefixHook) add(cmds ...redis.Cmder) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, cmd := range cmds {
		var keys []any
		switch args := cmd.Args(); args[0] {
		case "eval", "evalsha":
			keys = args[3 : 3+args[2].(int)]
		case "get", "pttl":
			keys = args[1:]
		}
		for i, key := range keys {
			keys[i] = "shop:" + key.(string)
		}
		h.seen[cmd] = fmt.Sprint(cmd.Args())
	}
}

func (h *prefixHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error { h.add(cmd); return next(ctx, cmd) }
}
func (h *prefixHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error { h.add(cmds...); return next(ctx, cmds) }
}

func TestHooksMayPrefixKeysAndKeepCommands(t *testing.T) {
	forEachKindOfClient(t, func(t *testing.T, c *cluster, open func(redis.Options) redis.UniversalClient) {
		hook := &prefixHook{seen: map[redis.Cmder]string{}}
		master := open(redis.Options{Addr: c.addrs()[0]})
		master.AddHook(hook)
		client, rival := newClient(t, list(master)), newClient(t, list(master))
		for i, kind := range []redlock.Option{redlock.WithExclusive(), redlock.WithSlots(1), redlock.WithShared()} {
			name := fmt.Sprint("{lock}", i)
			l, err := client.Acquire(bounded(t), name, kind)
			must(t, err)
			must(t, l.Extend(bounded(t)))
			mustEqual(t, "keys with one prefix", c.direct[0].Exists(bounded(t), "shop:"+name).Val(), 1)
			mustFail(t, rival, name, redlock.ErrHeld)
			status, err := rival.Status(bounded(t), name)
			must(t, err)
			mustEqual(t, "the holders that Status finds", len(status.Holders), 1)
			drop(t, l)
		}
		for _, key := range c.direct[0].Keys(bounded(t), "*").Val() {
			if !strings.HasPrefix(key, "shop:{lock}") {
				t.Errorf("the master has the key %q", key)
			}
		}
		hook.mu.Lock()
		defer hook.mu.Unlock()
		for cmd, args := range hook.seen {
			mustEqual(t, "a command that the hook has kept", fmt.Sprint(cmd.Args()), args)
			for _, arg := range cmd.Args() {
				if _, ok := arg.(*string); ok {
					t.Fatalf("%s has a pointer as an argument", cmd.Name())
				}
			}
		}
	})
}

func TestHooksMayPrefixTheKeysOfChecksRevocationsAndStrictMode(t *testing.T) {
	for _, strict := range []bool{false, true} {
		c := startServers(t, 1)
		c.run("ACL SETUSER shop on >secret +@all &* ~shop:*")
		master := open(t, redis.Options{Addr: c.addrs()[0], Username: "shop", Password: "secret"})
		master.AddHook(&prefixHook{seen: map[redis.Cmder]string{}})
		client := newClient(t, list(master))
		if strict {
			client = newClient(t, list(master), redlock.WithStrict())
			must(t, client.Initialize(bounded(t), redlock.Initialization{LongestTTL: redlock.MinTTL, First: true}))
		}
		must(t, client.Start(bounded(t)))
		must(t, second(client.Check(bounded(t))))
		drop(t, take(t, client, "lock", redlock.WithMinHold(time.Hour)))
		status, err := client.Status(bounded(t), "lock")
		must(t, err)
		mustEqual(t, "the holders that Status finds", len(status.Holders), 1)
		must(t, client.Revoke(bounded(t), status.Holders))
		drop(t, take(t, client, "lock"))
	}
}

func TestSubscribeNamesALockWithoutThePrefixOfAHook(t *testing.T) {
	c := startMasters(t, 1)
	client := open(t, redis.Options{Addr: c.addrs()[0]})
	client.AddHook(&prefixHook{seen: map[redis.Cmder]string{}})
	master := transport.NewRedis(client, 1)
	locks, err := redlock.NewOver([]transport.Master{master})
	must(t, err)
	defer locks.Close()
	take(t, locks, "lock")
	names := make(chan string, 8)
	master.Subscribe(t.Context(), "channel", func(name string) { names <- name })
	<-names // the subscription has begun
	c.run("PUBLISH channel shop:lock")
	mustEqual(t, "the name", <-names, "lock")
}

func TestHooksSeeEachCommandOnceAndInTheTypeOfGoRedis(t *testing.T) {
	c := startMasters(t, 1)
	hook := &prefixHook{seen: map[redis.Cmder]string{}}
	var wire recorder
	master := open(t, redis.Options{Addr: c.addrs()[0], Dialer: wire.dial})
	master.AddHook(hook)
	client := newClient(t, list(master))
	drop(t, take(t, client, "lock"))
	must(t, client.Close())
	hook.mu.Lock()
	defer hook.mu.Unlock()
	counts := map[string]int{}
	for cmd := range hook.seen {
		counts[cmd.Name()]++
		if kind := fmt.Sprintf("%T", cmd); !strings.HasPrefix(kind, "*redis.") || cmd.Name() == "evalsha" && kind != "*redis.Cmd" {
			t.Errorf("%s is a %s", cmd.Name(), kind)
		}
	}
	for _, name := range []string{"eval", "evalsha"} {
		if sent := wire.count(name); sent == 0 || sent != counts[name] {
			t.Errorf("the hook has seen %s %d times, and the client has sent it %d times", name, counts[name], sent)
		}
	}
	if counts["info"] == 0 {
		t.Error("the hook has not seen INFO")
	}
}

// Of the masters A, A and B, B is lost: then no quorum is left, however often A grants.
func TestAcquireCountsOneVoteForAServerThatIsGivenTwice(t *testing.T) {
	c := startMasters(t, 2)
	proxies, _ := c.proxied()
	client := newClient(t, clientsOf(t, c.masters[0].Addr(), proxies[0].Addr(), c.masters[1].Addr()))
	l := take(t, client, "lock")
	must(t, l.Extend(bounded(t)))
	c.kill(1)
	mustBeOnly(t, l.Extend(bounded(t)), redlock.ErrNoQuorum)
	must(t, l.Err()) // the old lease is valid
	mustFail(t, client, "another lock", redlock.ErrNoQuorum)
}

// Of the masters A, B and C, the address of B begins to lead to A, and C is lost.
func TestAcquireCountsOneVoteForAServerBehindTwoAddresses(t *testing.T) {
	c := startMasters(t, 3)
	proxies, clients := c.proxied()
	client := newClient(t, clients)
	l := take(t, client, "lock")
	c.awaitAcquire("lock")
	must(t, l.Extend(bounded(t)))

	proxies[1].Redirect(c.masters[0].Addr())
	proxies[2].Redirect(testnet.UnusedAddr(t))
	mustBeOnly(t, l.Extend(bounded(t)), redlock.ErrNoQuorum)
	for range 3 {
		mustFail(t, client, "another lock", redlock.ErrNoQuorum)
	}

	proxies[1].Redirect(c.masters[1].Addr())
	for range 3 {
		other := try(t, bounded(t), client, "another lock")
		must(t, other.Extend(bounded(t)))
		drop(t, other)
	}
	drop(t, l)
}

func TestAcquireCountsServersThatDoNotTellTheirIdentity(t *testing.T) {
	c := startServers(t, 3)
	c.run("ACL SETUSER default -info")
	cycle(t, c.client(redlock.WithQuorum(3)), "lock")
}

// The client asks when it takes a connection from the pool, which is about once a second.
func TestAcquireSeldomAsksForTheIdentityOfAMaster(t *testing.T) {
	c := startMasters(t, 1)
	var wire recorder
	client := newClient(t, list(open(t, redis.Options{Addr: c.addrs()[0], ReadTimeout: long, Dialer: wire.dial})))
	ran := func() (n int) { // includes the calls of scripts; 0 on an embedded master, which has no statistics
		fmt.Sscanf(c.direct[0].InfoMap(bounded(t), "commandstats").Item("Commandstats", "cmdstat_info"), "calls=%d", &n)
		return n
	}
	before, start := ran()+1, time.Now() // ran itself sends INFO
	for range 200 {
		drop(t, take(t, client, "lock"))
	}
	if n := max(wire.count("info"), ran()-before); n == 0 || n > 9+2*int(time.Since(start).Seconds()) {
		t.Errorf("asked %d times for 200 locks", n)
	}
}

func TestAcquireCountsNoVoteOfAReplicaThatAcceptsWrites(t *testing.T) {
	c := startServers(t, 2)
	c.run("CONFIG SET replica-read-only no", 0)
	c.run("REPLICAOF "+strings.Replace(c.masters[1].Addr(), ":", " ", 1), 0)
	for _, clients := range [][]redis.UniversalClient{c.clients(), resending(c.clients())} {
		mustBeOnly(t, second(newClient(t, clients[:1]).TryAcquire(bounded(t), "lock")), redlock.ErrNoQuorum)
	}
}

// The vote of a master that has just restarted does not count. Here only such a master has the key of another client.
func TestTryAcquireReturnsNoQuorumIfOnlyARestartedMasterIsHeld(t *testing.T) {
	m := newMemoryMasters(5)
	m.fault = on(errRequestLost, 1, 2, 3)
	m.put("lock", "rival", 4)
	for _, master := range m.masters {
		master.Stop()
		master.Start()
	}
	mustFail(t, m.client(t, redlock.WithRejoinDelay(time.Minute)), "lock", redlock.ErrNoQuorum)
}
