package transport

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testing/simredis"
)

// A worker is the goroutine that sends batches to a master. If a batch times out, its worker is
// abandoned. These tests use a simulated server in virtual time (see fixture), so sleeps cost nothing.

// askTimeout is the timeout of fixture.ask, unless the request has a longer one.
const askTimeout = time.Second

// harmlessRequest extends a lock that does not exist, so it changes nothing and returns no error.
var harmlessRequest = Request{Op: OpExtend}

// ask sends one request for "lock" with the value "ours", and waits until the master settles it.
func (f *fixture) ask(r Request) Reply {
	r.Name = "lock"
	r.Value = cmp.Or(r.Value, "ours")
	r.TTL = time.Minute
	r.Timeout = max(r.Timeout, askTimeout)
	new(Masters).prepare(&r)

	batch := []Call{{Request: &r}}
	q := &singleBatch{batch: batch, settled: make(chan struct{})}
	f.master.Serve(q)
	<-q.settled
	return batch[0].Reply
}

func TestReplyNamesTheServerThatHasAnswered(t *testing.T) {
	withPlainAndWrappedClient(t, func(f *fixture) {
		for range 2 { // before and after a restart
			runID := runIDOf(f.server)

			reply := f.ask(harmlessRequest)

			assert.Equal(f, serverOf(runID), reply.Server, "reply: %+v", reply)
			assert.Equal(f, Hash(runID), f.master.RunIDHash())

			f.restartServer()
		}
	})
}

func TestDistantServerGetsOverlappingBatches(t *testing.T) {
	const trip, requests = 8 * time.Millisecond, 200
	withFixture(t, func(o *redis.Options) { o.PoolSize = 100 }, func(f *fixture) {
		f.link.SetTrip(trip)
		masters := NewMasters([]Master{f.master}, clock.Runtime())
		var gone atomic.Int32 // none of the locks exists, so each release must be answered with Gone
		countGone := receiverFunc(func(r Reply) {
			if r.Status == Gone {
				gone.Add(1)
			}
		})

		for i := range requests {
			masters.Send(&Request{Op: OpRelease, Name: strconv.Itoa(i), Value: "ours", Timeout: time.Second}, countGone)
			time.Sleep(trip / 8)
		}
		time.Sleep(time.Second)

		assert.Equal(f, int32(requests), gone.Load(), "replies")
		// One batch at a time would make at most one script call for six requests.
		assert.GreaterOrEqual(f, f.link.Traffic().Scripts, requests/4, "script calls")
	})
}

func TestSubscribeNotifiesOnceAndStopsIfTheClientIsClosed(t *testing.T) {
	withFixture(t, defaultOptions, func(f *fixture) {
		var notified atomic.Int32
		f.client.Close()

		f.master.Subscribe(f.Context(), "channel", func(string) { notified.Add(1) })
		time.Sleep(time.Minute)

		assert.Equal(f, int32(1), notified.Load(), "notifications")
	})
}

func TestStalledServerFailsABatchAtItsTimeout(t *testing.T) {
	withPlainAndWrappedClient(t, func(f *fixture) {
		require.NoError(f, f.ask(harmlessRequest).Err)
		const timeout = 2 * time.Second
		resume := f.server.Stall()

		began := time.Now()
		reply := f.ask(Request{Op: OpExtend, Timeout: timeout})
		took := time.Since(began)

		assert.ErrorIs(f, reply.Err, os.ErrDeadlineExceeded)
		assert.GreaterOrEqual(f, took, timeout)
		assert.LessOrEqual(f, took, timeout+maxProbeStart, "the timeout, and the time to start probing the pool")

		resume()
		require.NoError(f, f.ask(harmlessRequest).Err)
		time.Sleep(time.Minute)

		assert.Zero(f, f.master.abandoned.Load(), "abandoned workers")
		assert.Zero(f, f.master.taken.Load(), "connections not returned to the pool")
	})
}

// Otherwise an acquire could reach the server after its release.
func TestAcquireIsNotSentIfItTimesOutDuringTheHandshake(t *testing.T) {
	withPlainAndWrappedClient(t, func(f *fixture) {
		require.NoError(f, f.ask(harmlessRequest).Err) // loads the script
		f.link.Reset()                                 // the acquire will need a new connection
		resume := f.server.Stall()
		time.AfterFunc(askTimeout*3/2, resume)

		reply := f.ask(Request{Op: OpAcquire})
		time.Sleep(10 * time.Second)

		assert.ErrorIs(f, reply.Err, os.ErrDeadlineExceeded)
		value, _ := f.server.Get("lock")
		assert.Empty(f, value, "the acquire must not reach the server")
	})
}

func TestDistantMasterGetsAConnectionAlthoughTheHandshakeOutlastsABatch(t *testing.T) {
	withPlainAndWrappedClient(t, func(f *fixture) {
		f.link.SetTrip(askTimeout * 2 / 5) // only two round trips fit in the timeout
		require.ErrorIs(f, f.ask(harmlessRequest).Err, os.ErrDeadlineExceeded)

		time.Sleep(5 * time.Second) // the handshake finishes in the background

		require.NoError(f, f.ask(harmlessRequest).Err)
	})
}

func TestBatchGetsPastAPoolFullOfBrokenConnections(t *testing.T) {
	withFixture(t, defaultOptions, func(f *fixture) {
		f.fillIdle(fixturePoolSize)
		f.link.Reset()

		require.NoError(f, f.ask(Request{Op: OpAcquire}).Err)
	})
}

func TestBatchGetsPastBrokenConnectionsThatThePoolHasDialedAhead(t *testing.T) {
	withFixture(t, func(o *redis.Options) { o.MinIdleConns = 2 }, func(f *fixture) {
		time.Sleep(time.Second) // the pool dials its idle connections
		f.link.Reset()

		require.NoError(f, f.ask(Request{Op: OpAcquire}).Err)
	})
}

func TestSlowRequestDoesNotInheritAConnectionsShortTimeout(t *testing.T) {
	withFixture(t, defaultOptions, func(f *fixture) {
		require.NoError(f, f.ask(harmlessRequest).Err)
		f.link.SetTrip(5 * askTimeout)

		reply := f.ask(Request{Op: OpExtend, Slow: true, Timeout: 14 * askTimeout})

		assert.NoError(f, reply.Err)
		assert.Equal(f, uint32(1), f.client.PoolStats().Misses, "connections dialed")
	})
}

func TestAbandonedWorkerExitsEvenIfTheServerStaysStalled(t *testing.T) {
	withFixture(t, defaultOptions, func(f *fixture) {
		require.NoError(f, f.ask(harmlessRequest).Err)
		f.server.Stall()

		f.ask(harmlessRequest) // times out
		time.Sleep(2 * askTimeout)

		assert.Zero(f, f.master.abandoned.Load(), "workers that still wait for a reply")
	})
}

// The server denies only the first try, so the acquire succeeds exactly if the worker retries it.
func TestDeniedBatchIsRetriedOnlyIfCredentialsMayHaveRotated(t *testing.T) {
	useProvider := func(o *redis.Options) {
		o.CredentialsProvider = func() (user, password string) { return "", "" }
	}
	tests := []struct {
		name      string
		configure func(*redis.Options)
		wantErr   bool
	}{
		{name: "fixed credentials", configure: defaultOptions, wantErr: true},
		{name: "credentials provider", configure: useProvider, wantErr: false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			withFixture(t, tt.configure, func(f *fixture) {
				f.fillIdle(1)
				f.refuse("lock", "NOPERM no evalsha", once)

				reply := f.ask(Request{Op: OpAcquire})

				assert.Equal(f, tt.wantErr, reply.Err != nil, "error: %v", reply.Err)
			})
		})
	}
}

// The first try names the wait list, and is denied. The worker then retries without that key.
func TestRevocationNeedsNoAccessToTheWaitersKey(t *testing.T) {
	withFixture(t, defaultOptions, func(f *fixture) {
		f.refuse(WaitersKey("lock"), errNoKeyAccess.Error(), once)

		const finished = false
		require.NoError(f, f.ask(RevokeRequest(Kind{}, "lock", "ours", finished)).Err)
	})
}

// Only the acquire names the counter, so only it is refused, and the release at first finds no key.
// The release can succeed only if the worker sends it again after the acquire.
func TestReleaseFollowsAnAcquireThatWaitsForAMovingSlot(t *testing.T) {
	withFixture(t, defaultOptions, func(f *fixture) {
		f.refuse(CounterKey("lock"), "TRYAGAIN later", 2) // the whole batch, and then the acquire alone
		f.add(testCall{request: Request{Op: OpAcquire, Name: "lock"}, want: "done 1"})
		f.add(testCall{request: Request{Op: OpRelease, Name: "lock"}, want: "done 0"})

		f.sendAndCheck()
	})
}

// All idle connections die silently, as behind a firewall. After the first timeout, the client probes
// the others, so that the second request does not get a dead one too.
func TestDroppedConnectionsCostOnlyOneTimeout(t *testing.T) {
	withPlainAndWrappedClient(t, func(f *fixture) {
		f.fillIdle(fixturePoolSize - 1)
		f.link.Drop()

		require.ErrorIs(f, f.ask(harmlessRequest).Err, os.ErrDeadlineExceeded)
		require.NoError(f, f.ask(harmlessRequest).Err)
	})
}

// The server runs a release, and the connection breaks before the reply, so the retry finds no key.
// The same server has probably deleted it on the first try, but a restarted server may have lost it.
func TestRepeatedReleaseCountsOnlyOnTheSameServer(t *testing.T) {
	tests := []struct {
		name     string
		restarts bool
		want     Status
	}{
		{name: "same server", restarts: false, want: Done},
		{name: "restarted server", restarts: true, want: Gone},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			withFixture(t, defaultOptions, func(f *fixture) {
				require.NoError(f, f.ask(Request{Op: OpAcquire}).Err)
				heal := f.link.Break(simredis.Fault{HoldsReplies: true})
				time.AfterFunc(10*time.Millisecond, func() {
					f.link.Reset()
					if tt.restarts {
						f.restartServer()
					}
					heal()
				})

				reply := f.ask(Request{Op: OpRelease})

				assert.NoError(f, reply.Err)
				assert.Equal(f, tt.want, reply.Status)
			})
		})
	}
}

// The pool lends a connection that it has dialed ahead, and that fails in its handshake. So the
// server gets the release only once, and a missing key cannot be credited to an earlier try.
func TestReleaseThatWasNotSentBeforeCountsOnlyIfItFindsItsKey(t *testing.T) {
	tests := []struct {
		name         string
		holder, want string
	}{
		{name: "our key", holder: "ours", want: "done 0"},
		{name: "a rival's key", holder: "rival", want: "held by rival"},
		{name: "no key", holder: "", want: "gone"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			withFixture(t, dialAheadAClosedConn, func(f *fixture) {
				time.Sleep(time.Second)                          // from now on, new connections work
				f.master.noteServer(serverOf(runIDOf(f.server))) // as after an acquire
				f.add(testCall{request: Request{Op: OpRelease, Name: "lock"}, holder: tt.holder, want: tt.want})

				f.sendAndCheck()
			})
		})
	}
}

func TestGrantCountsIfInfoShowsAMasterOrIsDenied(t *testing.T) {
	tests := []struct {
		name string
		info infoHook
	}{
		{name: "a master", info: infoHook{text: "\nrole:master"}},
		{name: "INFO is denied", info: infoHook{err: scriptError("NOPERM no info")}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			withFixture(t, defaultOptions, func(f *fixture) {
				f.client.AddHook(tt.info)

				reply := f.ask(Request{Op: OpAcquire})

				assert.NoError(f, reply.Err)
				assert.Equal(f, CauseUnknown, CauseOf(reply.Err))
			})
		})
	}
}

func TestGrantFailsIfInfoShowsAReplicaOrFailsTemporarily(t *testing.T) {
	tests := []struct {
		name string
		info infoHook
		want Cause
	}{
		{name: "a replica", info: infoHook{text: "\nrole:slave"}, want: CauseReplica},
		{name: "a busy server", info: infoHook{err: scriptError("BUSY with a script")}, want: CauseRefusesWrites},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			withFixture(t, defaultOptions, func(f *fixture) {
				f.client.AddHook(tt.info)

				reply := f.ask(Request{Op: OpAcquire})

				assert.Error(f, reply.Err)
				assert.Equal(f, tt.want, CauseOf(reply.Err), "cause of %v", reply.Err)
			})
		})
	}
}

// The admission function runs before each batch, and can veto it.
func TestAdmissionKeepsABatchFromTheServer(t *testing.T) {
	withFixture(t, defaultOptions, func(f *fixture) {
		unfit := errors.New("unfit")
		f.master.SetAdmission(func(context.Context) error { return unfit })

		reply := f.ask(Request{Op: OpAcquire})

		assert.ErrorIs(f, reply.Err, unfit)
		assert.Zero(f, f.link.Traffic().Scripts, "script calls")
	})
}

// The witness is a callback that tells the setup checks which server has answered a batch.
func TestWitnessGetsEachAnswerOfTheServer(t *testing.T) {
	withFixture(t, defaultOptions, func(f *fixture) {
		var answers []Answer
		f.master.SetWitness(func(a Answer) { answers = append(answers, a) })
		f.refuse("lock", "ERR unknown command", once)
		server := serverOf(runIDOf(f.server))

		f.ask(harmlessRequest) // refused
		f.ask(harmlessRequest) // answered
		f.server.Stop()
		f.ask(harmlessRequest) // not answered

		want := []Answer{
			{Name: "lock", Suspect: true},  // the refused request
			{Name: "lock", Server: server}, // the answered request
		}
		assert.Equal(f, want, answers)
	})
}

func TestCallWaitsForAMovingSlotForThreeQuartersOfItsTimeout(t *testing.T) {
	withFixture(t, defaultOptions, func(f *fixture) {
		f.refuse("lock", "TRYAGAIN later", always)

		began := time.Now()
		reply := f.ask(Request{Op: OpAcquire})
		took := time.Since(began)

		assert.ErrorContains(f, reply.Err, "TRYAGAIN")
		assert.GreaterOrEqual(f, took, askTimeout*70/100)
		assert.LessOrEqual(f, took, askTimeout*75/100)
	})
}

func TestWorkerPausesLongerAfterEachFailureToConnect(t *testing.T) {
	withFixture(t, func(o *redis.Options) { o.PoolSize = 100 }, func(f *fixture) {
		f.server.Stop()
		for range 10 {
			f.ask(Request{Op: OpAcquire})
		}

		began := time.Now()
		f.ask(Request{Op: OpAcquire})

		assert.Equal(f, maxReconnectPause, time.Since(began).Round(10*time.Millisecond), "pause after ten failures")
	})
}

func TestCloseReturnsAnIdleWorkersConnection(t *testing.T) {
	withFixture(t, defaultOptions, func(f *fixture) {
		masters := NewMasters([]Master{f.master}, clock.Runtime())
		require.NoError(f, f.ask(harmlessRequest).Err)
		require.Zero(f, f.client.PoolStats().IdleConns, "the worker keeps its connection")

		masters.Close()

		assert.Equal(f, uint32(1), f.client.PoolStats().IdleConns)
	})
}

func TestSubscriptionsConnectAgainOnlyForAnotherServer(t *testing.T) {
	// reconnects notes a reply from a server, and reports whether the subscriptions were told to move.
	reconnects := func(r *Redis, runID string) bool {
		before := r.moved
		r.noteServer(serverOf(runID))
		return r.moved != before
	}

	tests := []struct {
		name         string
		single       bool
		wantOnReturn bool // whether a return to an earlier server counts as a move
	}{
		{name: "single server", single: true, wantOnReturn: true},
		{name: "cluster, whose servers answer in turn", single: false, wantOnReturn: false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := &Redis{endpoint: &endpoint{moved: make(chan struct{})}}
			if tt.single {
				r.single = closeOnCleanup(t, redis.NewClient(&redis.Options{Dialer: neverDial}))
			}

			assert.False(t, reconnects(r, "a"), "first server")
			assert.False(t, reconnects(r, "a"), "first server again")
			assert.True(t, reconnects(r, "b"), "second server")
			assert.False(t, reconnects(r, "b"), "second server again")
			assert.Equal(t, tt.wantOnReturn, reconnects(r, "a"), "back to the first server")
			assert.True(t, reconnects(r, "c"), "third server")
		})
	}
}

// restartServer stops the server and starts it again, with a new run_id.
func (f *fixture) restartServer() {
	start := f.server.Stop()
	start()
}

// fillIdle leaves n idle connections in the pool.
func (f *fixture) fillIdle(n int) {
	f.Helper()
	for range n {
		conn := f.client.Conn()
		defer conn.Close() // only at the end, so that each iteration needs a new connection
		require.NoError(f, conn.Ping(f.Context()).Err())
	}
}

// A closedConn is a connection that the server has closed.
type closedConn struct{ net.Conn }

func (closedConn) Read([]byte) (int, error) { return 0, io.EOF }

// dialAheadAClosedConn makes the pool dial a connection in advance. Every connection that is dialed in
// the first second behaves as if the server had closed it.
func dialAheadAClosedConn(o *redis.Options) {
	dial, began := o.Dialer, time.Now()
	o.MinIdleConns = 1
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if time.Since(began) < time.Second {
			conn = closedConn{conn}
		}
		return conn, err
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
