package transport

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock/internal/simredis"
)

// ask sends one request for "lock" with the value "ours", and waits until the master settles it.
// The timeout is a second, unless the request has a longer one.
func (f *fixture) ask(r Request) Reply {
	r.Name, r.Value, r.TTL, r.Timeout = "lock", cmp.Or(r.Value, "ours"), time.Minute, max(r.Timeout, time.Second)
	new(Masters).prepare(&r)
	batch := []Call{{Request: &r}}
	q := &singleBatch{batch: batch, settled: make(chan struct{})}
	f.master.Serve(q)
	<-q.settled
	return batch[0].Reply
}

// fillIdle leaves n idle connections in the pool.
func (f *fixture) fillIdle(n int) {
	for range n {
		conn := f.client.Conn()
		defer conn.Close()
		testenv.NoError(f, conn.Ping(f.Context()).Err())
	}
}

func TestReplyNamesTheServerThatHasAnswered(t *testing.T) {
	onBothPaths(t, func(f *fixture) {
		for range 2 {
			runID := runIDOf(f.server)
			if reply := f.ask(Request{Op: OpExtend}); reply.Server != serverOf(runID) || f.master.RunIDHash() != Hash(runID) {
				f.Errorf("got %+v and the hash %d, want the server %s", reply, f.master.RunIDHash(), runID)
			}
			f.server.Stop()()
		}
	})
}

func TestBatchIsOneScriptCall(t *testing.T) {
	withFixture(t, nil, func(f *fixture) {
		f.addMixture()
		if f.send(); f.link.Traffic().Scripts != 1 {
			f.Errorf("the server has run %d scripts", f.link.Traffic().Scripts)
		}
	})
}

func TestDistantServerGetsOverlappingBatches(t *testing.T) {
	const trip, requests = 8 * time.Millisecond, 200
	withFixture(t, func(o *redis.Options) { o.PoolSize = 100 }, func(f *fixture) {
		f.link.SetTrip(trip)
		masters := NewMasters([]Master{f.master}, clock.Runtime())
		var gone atomic.Int32
		for i := range requests {
			masters.Send(&Request{Op: OpRelease, Name: strconv.Itoa(i), Value: "ours", Timeout: time.Second}, receiverFunc(func(r Reply) {
				if r.Status == Gone {
					gone.Add(1)
				}
			}))
			time.Sleep(trip / 8)
		}
		time.Sleep(time.Second)
		// One batch at a time would make at most one script call for six requests.
		if scripts := f.link.Traffic().Scripts; gone.Load() != requests || scripts < requests/4 {
			f.Errorf("%d of %d requests have their reply, after %d script calls", gone.Load(), requests, scripts)
		}
	})
}

func TestSubscribeNotifiesOnceAndEndsIfTheClientIsClosed(t *testing.T) {
	withFixture(t, nil, func(f *fixture) {
		var notified atomic.Int32
		f.client.Close()
		f.master.Subscribe(f.Context(), "channel", func(string) { notified.Add(1) })
		if time.Sleep(time.Minute); notified.Load() != 1 {
			f.Errorf("got %d notifications", notified.Load())
		}
	})
}

func TestStalledServerFailsABatchAtItsTimeout(t *testing.T) {
	onBothPaths(t, func(f *fixture) {
		testenv.NoError(f, f.ask(Request{Op: OpExtend}).Err)
		resume, began := f.server.Stall(), time.Now()
		reply := f.ask(Request{Op: OpExtend, Timeout: 2 * time.Second})
		if took := time.Since(began); !errors.Is(reply.Err, os.ErrDeadlineExceeded) || took < 2*time.Second || took > 2*time.Second+maxProbeStart {
			f.Errorf("got %+v after %v, want a timeout after 2s", reply, took)
		}
		resume()
		testenv.NoError(f, f.ask(Request{Op: OpExtend}).Err)
		if time.Sleep(time.Minute); f.master.abandoned.Load() != 0 || f.master.taken.Load() != 0 {
			f.Errorf("%d workers and %d connections are left", f.master.abandoned.Load(), f.master.taken.Load())
		}
	})
}

// Otherwise an acquire could reach the server after its release.
func TestAcquireIsNotSentIfTheHandshakeEndsAfterItsTimeout(t *testing.T) {
	onBothPaths(t, func(f *fixture) {
		testenv.NoError(f, f.ask(Request{Op: OpExtend}).Err) // loads the script
		f.link.Reset()
		time.AfterFunc(1500*time.Millisecond, f.server.Stall())
		testenv.ErrorIs(f, f.ask(Request{Op: OpAcquire}).Err, os.ErrDeadlineExceeded)
		time.Sleep(10 * time.Second)
		if value, _ := f.server.Get("lock"); value != "" {
			f.Errorf("the key has the value %q", value)
		}
	})
}

func TestDistantMasterGetsAConnectionAlthoughTheHandshakeOutlastsABatch(t *testing.T) {
	onBothPaths(t, func(f *fixture) {
		f.link.SetTrip(400 * time.Millisecond)
		testenv.ErrorIs(f, f.ask(Request{Op: OpExtend}).Err, os.ErrDeadlineExceeded)
		time.Sleep(5 * time.Second)
		testenv.NoError(f, f.ask(Request{Op: OpExtend}).Err)
	})
}

func TestBatchGetsPastAPoolFullOfBrokenConnections(t *testing.T) {
	withFixture(t, nil, func(f *fixture) {
		f.fillIdle(fixturePoolSize)
		f.link.Reset()
		testenv.NoError(f, f.ask(Request{Op: OpAcquire}).Err)
	})
}

func TestBatchGetsPastBrokenConnectionsThatThePoolHasDialedAhead(t *testing.T) {
	withFixture(t, func(o *redis.Options) { o.MinIdleConns = 2 }, func(f *fixture) {
		time.Sleep(time.Second)
		f.link.Reset()
		testenv.NoError(f, f.ask(Request{Op: OpAcquire}).Err)
	})
}

func TestSlowRequestDoesNotInheritTheShortTimeoutOfAConnection(t *testing.T) {
	withFixture(t, nil, func(f *fixture) {
		testenv.NoError(f, f.ask(Request{Op: OpExtend}).Err)
		f.link.SetTrip(5 * time.Second)
		testenv.NoError(f, f.ask(Request{Op: OpExtend, Slow: true, Timeout: 14 * time.Second}).Err)
		if dialed := f.client.PoolStats().Misses; dialed != 1 {
			f.Errorf("the client has dialed %d connections, want one", dialed)
		}
	})
}

func TestAbandonedWorkerEndsAlthoughTheServerStaysStalled(t *testing.T) {
	withFixture(t, nil, func(f *fixture) {
		testenv.NoError(f, f.ask(Request{Op: OpExtend}).Err)
		f.server.Stall()
		f.ask(Request{Op: OpExtend})
		if time.Sleep(2 * time.Second); f.master.abandoned.Load() != 0 {
			f.Error("the worker still waits for its reply")
		}
	})
}

func TestDeniedBatchIsRetriedOnlyIfCredentialsMayHaveRotated(t *testing.T) {
	for _, renews := range []bool{false, true} {
		withFixture(t, func(o *redis.Options) {
			if renews {
				o.CredentialsProvider = func() (user, password string) { return "", "" }
			}
		}, func(f *fixture) {
			f.fillIdle(1)
			f.refuse("lock", "NOPERM no evalsha", 1)
			if reply := f.ask(Request{Op: OpAcquire}); (reply.Err == nil) != renews {
				f.Errorf("with a provider of credentials %t: got %+v", renews, reply)
			}
		})
	}
}

func TestRevocationNeedsNoAccessToTheWaitersKey(t *testing.T) {
	withFixture(t, nil, func(f *fixture) {
		f.refuse(WaitersKey("lock"), errNoKeyAccess.Error(), 1)
		testenv.NoError(f, f.ask(RevokeRequest(Kind{}, "lock", "ours", false)).Err)
	})
}

func TestReleaseFollowsAnAcquireThatWaitsForAMovingSlot(t *testing.T) {
	withFixture(t, nil, func(f *fixture) {
		f.refuse(CounterKey("lock"), "TRYAGAIN later", 2) // the whole batch, and then the acquire alone
		f.add(Request{Op: OpAcquire, Name: "lock"}, "", "done 1")
		f.add(Request{Op: OpRelease, Name: "lock"}, "", "done 0")
		f.send()
	})
}

func TestDroppedConnectionsCostOnlyOneTimeout(t *testing.T) {
	onBothPaths(t, func(f *fixture) {
		f.fillIdle(fixturePoolSize - 1)
		f.link.Drop()
		testenv.ErrorIs(f, f.ask(Request{Op: OpExtend}).Err, os.ErrDeadlineExceeded)
		testenv.NoError(f, f.ask(Request{Op: OpExtend}).Err)
	})
}

// The server runs a release, and the connection breaks before the reply. The second release finds no key.
func TestRepeatedReleaseCountsOnlyOnTheSameServer(t *testing.T) {
	for restarts, want := range map[bool]Status{false: Done, true: Gone} {
		withFixture(t, nil, func(f *fixture) {
			testenv.NoError(f, f.ask(Request{Op: OpAcquire}).Err)
			heal := f.link.Break(simredis.Fault{HoldsReplies: true})
			time.AfterFunc(10*time.Millisecond, func() {
				if f.link.Reset(); restarts {
					f.server.Stop()()
				}
				heal()
			})
			if reply := f.ask(Request{Op: OpRelease}); reply.Err != nil || reply.Status != want {
				f.Errorf("restart %t: got %+v, want %v", restarts, reply, want)
			}
		})
	}
}

// An closedConn is a connection that the server has closed.
type closedConn struct{ net.Conn }

func (closedConn) Read([]byte) (int, error) { return 0, io.EOF }

// The pool lends a connection that it has dialed ahead, and that ends in its handshake. So the server gets the release only once.
func TestReleaseThatWasNotSentBeforeCountsOnlyIfItFindsItsKey(t *testing.T) {
	for holder, want := range map[string]string{"ours": "done 0", "rival": "held by rival", "": "gone"} {
		withFixture(t, func(o *redis.Options) {
			dial, began := o.Dialer, time.Now()
			o.MinIdleConns = 1
			o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
				conn, err := dial(ctx, network, addr)
				if time.Since(began) < time.Second {
					conn = closedConn{conn}
				}
				return conn, err
			}
		}, func(f *fixture) {
			time.Sleep(time.Second)
			f.master.noteServer(serverOf(runIDOf(f.server))) // as after an acquire
			f.add(Request{Op: OpRelease, Name: "lock"}, holder, want)
			f.send()
		})
	}
}

// An infoHook replaces the server's replies to INFO.
type infoHook struct {
	noHook
	text string
	err  error
}

func (infoHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (h infoHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		err := next(ctx, cmds)
		for _, cmd := range cmds {
			if info, ok := cmd.(*redis.StringCmd); ok && cmd.Name() == "info" {
				info.SetVal(h.text)
				info.SetErr(h.err)
				err = cmp.Or(h.err, err)
			}
		}
		return err
	}
}

func TestGrantCountsUnlessInfoShowsAReplicaOrFailsTemporarily(t *testing.T) {
	for about, c := range map[string]struct {
		info infoHook
		want Cause // CauseUnknown for a grant
	}{
		"a master":         {info: infoHook{text: "\nrole:master"}},
		"no right to INFO": {info: infoHook{err: scriptError("NOPERM no info")}},
		"a replica":        {infoHook{text: "\nrole:slave"}, CauseReplica},
		"a busy server":    {infoHook{err: scriptError("BUSY with a script")}, CauseRefusesWrites},
	} {
		withFixture(t, nil, func(f *fixture) {
			f.client.AddHook(c.info)
			reply := f.ask(Request{Op: OpAcquire})
			if CauseOf(reply.Err) != c.want || (reply.Err == nil) != (c.want == CauseUnknown) {
				f.Errorf("%s: got %+v", about, reply)
			}
		})
	}
}

func TestAdmissionKeepsABatchFromTheServer(t *testing.T) {
	withFixture(t, nil, func(f *fixture) {
		unfit := errors.New("unfit")
		f.master.SetAdmission(func(context.Context) error { return unfit })
		testenv.ErrorIs(f, f.ask(Request{Op: OpAcquire}).Err, unfit)
		if n := f.link.Traffic().Scripts; n > 0 {
			f.Errorf("the server has run %d scripts", n)
		}
	})
}

func TestWitnessGetsEachAnswerOfTheServer(t *testing.T) {
	withFixture(t, nil, func(f *fixture) {
		var answers []Answer
		f.master.SetWitness(func(a Answer) { answers = append(answers, a) })
		f.refuse("lock", "ERR unknown command", 1)
		f.ask(Request{Op: OpExtend})
		f.ask(Request{Op: OpExtend})
		want := []Answer{{Name: "lock", Suspect: true}, {Name: "lock", Server: serverOf(runIDOf(f.server))}}
		f.server.Stop()
		if f.ask(Request{Op: OpExtend}); !slices.Equal(answers, want) {
			f.Errorf("got %+v, want %+v", answers, want)
		}
	})
}

func TestCallWaitsForAMovingSlotForThreeQuartersOfItsTimeout(t *testing.T) {
	withFixture(t, nil, func(f *fixture) {
		f.refuse("lock", "TRYAGAIN later", 1000)
		began := time.Now()
		testenv.ErrorContains(f, f.ask(Request{Op: OpAcquire}).Err, "TRYAGAIN")
		if took := time.Since(began); took < 700*time.Millisecond || took > 750*time.Millisecond {
			f.Errorf("the call has waited for %v", took)
		}
	})
}

func TestWorkerPausesLongerAfterEachFailureToConnect(t *testing.T) {
	withFixture(t, func(o *redis.Options) { o.PoolSize = 100 }, func(f *fixture) {
		f.server.Stop()
		for range 10 {
			f.ask(Request{Op: OpAcquire})
		}
		began := time.Now()
		if f.ask(Request{Op: OpAcquire}); time.Since(began).Round(10*time.Millisecond) != maxReconnectPause {
			f.Errorf("an attempt follows the last one after %v, want %v", time.Since(began), maxReconnectPause)
		}
	})
}

func TestCloseReturnsTheConnectionOfAnIdleWorker(t *testing.T) {
	withFixture(t, nil, func(f *fixture) {
		masters := NewMasters([]Master{f.master}, clock.Runtime())
		testenv.NoError(f, f.ask(Request{Op: OpExtend}).Err)
		before := f.client.PoolStats().IdleConns
		if masters.Close(); before != 0 || f.client.PoolStats().IdleConns != 1 {
			f.Errorf("the pool has %d idle connections before Close and %d after it", before, f.client.PoolStats().IdleConns)
		}
	})
}

func TestSubscriptionsConnectAgainOnlyForAnotherServer(t *testing.T) {
	for about, c := range map[string]struct {
		single  bool
		answers string // the run_ids in their order; a capital letter must move the subscriptions
	}{
		"one server": {true, "a a B b A"},
		"a cluster":  {false, "a a B b a C"},
	} {
		r := &Redis{endpoint: &endpoint{moved: make(chan struct{})}}
		if c.single {
			r.single = closeOnCleanup(t, redis.NewClient(&redis.Options{Dialer: neverDial}))
		}
		for i, answer := range strings.Fields(c.answers) {
			before, runID := r.moved, strings.ToLower(answer)
			if r.noteServer(serverOf(runID)); (r.moved != before) != (answer != runID) {
				t.Errorf("%s: after answer %d, moved is %t", about, i, r.moved != before)
			}
		}
	}
}
