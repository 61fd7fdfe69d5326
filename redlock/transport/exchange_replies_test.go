package transport

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/simredis"
)

// A reply that reaches the wrong call is a vote that the master has not given. So each test in this
// file covers one of the ways in which a batch is split or retried, with calls whose replies differ.

// A fixture is a simulated server with a go-redis client, in virtual time.
type fixture struct {
	*testing.T
	server *simredis.Server
	link   *simredis.Link
	client *redis.Client
	master *Redis

	// batch has the calls that sendAndCheck will send, and want has the summary of each expected reply.
	batch []Call
	want  []string
}

const fixturePoolSize = 4

// withFixture runs a test in virtual time. change may adjust the client's options.
func withFixture(t *testing.T, change func(*redis.Options), test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		network := simredis.NewNetwork(1)
		defer time.Sleep(time.Minute) // until the worker and go-redis's goroutines have exited
		defer network.Close()
		f := &fixture{T: t, server: network.NewServer()}
		f.link = f.server.NewLink(time.Millisecond)

		o := f.link.Options()
		o.PoolSize, o.DialerRetries, o.MaxRetries = fixturePoolSize, 1, -1
		if change != nil {
			change(o)
		}
		f.client = redis.NewClient(o)
		defer f.client.Close()
		f.master = NewRedis(f.client, 1)

		test(f)
	})
}

// withPlainAndWrappedClient runs a test with a client that lends a connection, which gets whole batches, and with
// a wrapped client, which gets one script call for each request.
func withPlainAndWrappedClient(t *testing.T, test func(*fixture)) {
	t.Run("plain", func(t *testing.T) { withFixture(t, nil, test) })
	t.Run("wrapped", func(t *testing.T) {
		withFixture(t, nil, func(f *fixture) {
			f.master = NewRedis(struct{ redis.UniversalClient }{f.client}, 1)
			test(f)
		})
	})
}

// pausePool makes as many dials fail as the pool has connections. Afterwards the server is reachable.
func (f *fixture) pausePool() {
	heal := f.link.Break(simredis.Fault{Refuses: true})
	defer heal()
	for range fixturePoolSize {
		f.client.Ping(f.Context())
	}
	time.Sleep(10 * time.Millisecond) // the pool dials once more in the background, and then sleeps
}

// add adds a request to the batch, and want as the summary of its expected reply. Unless holder is
// empty, add first stores it in the lock's key.
func (f *fixture) add(r Request, holder, want string) {
	r.Timeout = time.Second
	if r.Op != OpLook {
		r.Value, r.TTL = "ours", time.Minute
	}
	if holder != "" {
		f.server.Do("SET", r.Name, holder, "PX", "60000")
	}
	new(Masters).prepare(&r)
	f.batch = append(f.batch, Call{Request: &r})
	f.want = append(f.want, want)
}

// addExtension adds an extension that succeeds, and whose reply shows a counter of its own.
func (f *fixture) addExtension(name string) {
	token := Token(1000 + len(f.batch))
	f.server.Do("SET", CounterKey(name), fmt.Sprint(token))
	f.add(Request{Op: OpExtend, Name: name, Token: token}, "ours", fmt.Sprint("done ", token))
}

// addMixedCalls adds five calls for locks of their own, all with different replies.
func (f *fixture) addMixedCalls() {
	n := strconv.Itoa(len(f.batch))
	f.add(Request{Op: OpAcquire, Name: "taken" + n}, "rival"+n, "held by rival"+n)
	f.addExtension("extended" + n)
	f.add(Request{Op: OpExtend, Name: "expired" + n, Token: 1}, "", "gone")
	f.add(Request{Op: OpRelease, Name: "released" + n}, "ours", "done 0")
	f.add(Request{Op: OpExtend, Name: "lost" + n, Token: 1}, "thief"+n, "held by thief"+n)
}

// sendAndCheck gives the batch to the master, and checks the reply to each call.
func (f *fixture) sendAndCheck() {
	f.Helper()
	q := &singleBatch{batch: f.batch, settled: make(chan struct{})}
	f.master.Serve(q)
	<-q.settled

	for i, call := range f.batch {
		assert.Equal(f, f.want[i], summary(call.Reply), "call %d, %v of %q", i, call.Op, call.Name)
	}
	f.batch, f.want = nil, nil
}

// summary describes a reply in a few words, such as "done TOKEN" or "held by VALUE".
func summary(r Reply) string {
	switch {
	case failedIn("dial", r.Err):
		return "no connection"
	case r.Err != nil:
		return r.Err.Error()
	case r.Status == Held:
		return "held by " + r.Holder
	case r.Status == Done && r.Holder != "":
		return "has " + r.Holder
	case r.Status == Done:
		return fmt.Sprint("done ", r.Token)
	}
	return r.Status.String()
}

// A singleBatch is a [Queue] with one batch.
type singleBatch struct {
	batch   []Call
	settled chan struct{}
}

func (q *singleBatch) Take() (batch []Call, timeout time.Duration) {
	batch, q.batch = q.batch, nil
	return batch, time.Second
}

func (q *singleBatch) Settle() { close(q.settled) }

// refuse makes the next script calls that name a key fail with this text, at most so many times.
// Call it before the first batch, because a connection keeps the hooks that it began with.
func (f *fixture) refuse(key, text string, times int) {
	f.client.AddHook(&refusingHook{key: key, err: scriptError(text), times: times})
}

// A refusingHook answers in place of the server, which knows neither users nor clusters.
type refusingHook struct {
	noHook
	key   string
	err   error
	times int
}

func (h *refusingHook) refuses(cmd redis.Cmder) bool {
	if h.times == 0 || !strings.HasPrefix(cmd.Name(), "eval") || !slices.Contains(cmd.Args(), any(h.key)) {
		return false
	}
	h.times--
	cmd.SetErr(h.err)
	return true
}

func (h *refusingHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if h.refuses(cmd) {
			return h.err
		}
		return next(ctx, cmd)
	}
}

func (h *refusingHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		cmds = slices.DeleteFunc(slices.Clone(cmds), h.refuses)
		if len(cmds) == 0 {
			return h.err
		}
		return next(ctx, cmds)
	}
}

// warmUp opens a connection and loads the script.
func (f *fixture) warmUp() {
	f.addExtension("first")
	f.sendAndCheck()
}

const (
	always    = 1000 // more refusals than any test uses up
	deniedKey = "NOPERM this user has no permissions to access one of the keys used as arguments"
)

func TestDetourGivesEachExtensionItsOwnReply(t *testing.T) {
	withFixture(t, nil, func(f *fixture) {
		f.pausePool()
		f.add(Request{Op: OpAcquire, Name: "taken"}, "rival", "no connection")
		f.addExtension("a")
		f.add(Request{Op: OpExtend, Name: "lost", Token: 1}, "thief", "no connection") // only a success counts
		f.add(Request{Op: OpRelease, Name: "released"}, "ours", "no connection")
		f.addExtension("b")
		f.add(Request{Op: OpAcquire, Name: "free"}, "", "no connection")
		f.addExtension("c")

		f.sendAndCheck()
	})
}

func TestBatchOfSeveralScriptCallsGivesEachCallItsOwnReply(t *testing.T) {
	withPlainAndWrappedClient(t, func(f *fixture) {
		for range 2 { // the server lacks the script only the first time
			for len(f.batch) <= maxBatch {
				f.addMixedCalls()
			}

			f.sendAndCheck()
		}
	})
}

func TestScriptThatVanishesInABatchLeavesEachCallItsOwnReply(t *testing.T) {
	withPlainAndWrappedClient(t, func(f *fixture) {
		f.refuse("unlucky", "NOSCRIPT No matching script", 1)
		f.warmUp()
		for len(f.batch) <= maxBatch {
			f.addMixedCalls()
		}
		f.addExtension("unlucky")
		f.addMixedCalls() // may run twice, and its release must stay a success

		f.sendAndCheck()
	})
}

func TestRefusedKeyFailsOnlyItsOwnCall(t *testing.T) {
	withPlainAndWrappedClient(t, func(f *fixture) {
		f.refuse("forbidden", deniedKey, always)
		f.addMixedCalls()
		f.add(Request{Op: OpExtend, Name: "forbidden", Token: 1}, "ours", deniedKey)
		f.addMixedCalls()

		f.sendAndCheck()
	})
}

func TestReleaseWithLegacyPermissionsGetsItsOwnReply(t *testing.T) {
	withPlainAndWrappedClient(t, func(f *fixture) {
		f.refuse(WaitersKey("old"), deniedKey, always)
		f.refuse(WaitersKey("old and gone"), deniedKey, always)
		f.warmUp()
		f.addMixedCalls()
		f.add(Request{Op: OpRelease, Name: "old"}, "ours", "done 0")
		f.add(Request{Op: OpRelease, Name: "old and gone"}, "", "gone")
		f.addMixedCalls()

		f.sendAndCheck()
	})
}

func TestCallThatWaitsForAMovingSlotGetsItsOwnReply(t *testing.T) {
	withPlainAndWrappedClient(t, func(f *fixture) {
		f.refuse("moving", "TRYAGAIN Multiple keys request during rehashing of slot", 4)
		f.refuse("moving too", "CLUSTERDOWN The cluster is down", 3)
		f.warmUp()
		f.addMixedCalls()
		f.addExtension("moving")
		f.addMixedCalls()
		f.add(Request{Op: OpAcquire, Name: "moving too"}, "rival", "held by rival")

		f.sendAndCheck()
	})
}

// The second release finds its key gone, and still counts as a success. No other call may gain from that.
func TestBatchThatIsSentAgainGivesEachCallItsOwnReply(t *testing.T) {
	withPlainAndWrappedClient(t, func(f *fixture) {
		f.addMixedCalls() // a wrapped client has another pool for pipelines
		f.sendAndCheck()
		f.addMixedCalls()
		f.add(Request{Op: OpRelease, Name: "lapsed", Lapsed: true}, "", "gone")
		f.addMixedCalls()

		heal := f.link.Break(simredis.Fault{HoldsReplies: true})
		time.AfterFunc(10*time.Millisecond, func() {
			value, _ := f.server.Get("released0")
			assert.Empty(f, value, "the server must run the batch before the connection breaks")
			f.link.Reset()
			heal()
		})

		f.sendAndCheck()
	})
}

func TestBatchWithExtraKeysGivesEachCallItsOwnSlots(t *testing.T) {
	withPlainAndWrappedClient(t, func(f *fixture) {
		for _, name := range []string{"a", "b"} {
			f.addMixedCalls()
			f.server.Do("SET", SlotKey(name, 1), "second of "+name, "PX", "60000")
			secondSlot := Request{Op: OpAcquire, Name: name, Kind: Kind{Slots: 2, Slot: 1}}
			f.add(secondSlot, "first of "+name, "held by second of "+name)
		}

		f.sendAndCheck()
	})
}

func TestLookGivesEachCallItsOwnReply(t *testing.T) {
	withPlainAndWrappedClient(t, func(f *fixture) {
		f.server.Do("SET", SlotKey("slots", 2), "holder")
		f.add(LookRequest("a", "a"), "holder of a", "has holder of a")
		f.add(LastSlotRequest("slots", 4), "", "done 2")
		f.add(LookRequest("free", "free"), "", "gone")
		f.add(LookRequest("b", "b"), "holder of b", "has holder of b")

		f.sendAndCheck()
	})
}

func TestReadKeepsTheServerOfAnEarlierSuccess(t *testing.T) {
	former, current := serverOf("1"), serverOf("2")
	part := unsentBatch(Request{Op: OpExtend}, Request{Op: OpExtend}, Request{Op: OpExtend})
	part[1].Reply = Reply{Token: 7, Server: former}
	w := &worker{conn: &connection{server: current}, lastServer: current}

	w.read("5\nG\nG", part) // done with token 5, gone, gone

	assert.Equal(t, Reply{Token: 5, Server: current}, part[0].Reply)
	assert.Equal(t, Reply{Token: 7, Server: former}, part[1].Reply)
	assert.Equal(t, Reply{Status: Gone, Server: current}, part[2].Reply)
}

// The router spreads these requests over the queues of three shards, each for ordinary requests, slow
// requests and looks.
func TestGatherGivesEachRequestItsOwnReplyFromAllQueues(t *testing.T) {
	withFixture(t, func(o *redis.Options) { o.PoolSize = 40 }, func(f *fixture) {
		masters := NewMasters([]Master{f.master}, clock.Runtime())
		defer masters.Close()
		masters.routers[0].shards = &shards{
			addressFor: func(name string) (string, error) { return strconv.Itoa(len(name) % 3), nil },
			pending:    map[string]*pendingLock{},
		}
		masters.routers[0].shards.loaded.Store(true)

		for i := range 4 {
			f.addMixedCalls()
			f.addExtension(fmt.Sprint("slow", i))
			f.batch[len(f.batch)-1].Slow = true
			name := strings.Repeat("x", i+1)
			f.add(LookRequest(name, name), name, "has "+name)
		}

		replies := masters.Gather(f.Context(), time.Second, len(f.batch), func(i int, to Receiver) {
			masters.SendTo(0, f.batch[i].Request, to)
		})

		for i, reply := range replies {
			assert.Equal(f, f.want[i], summary(reply), "%v of %q", f.batch[i].Op, f.batch[i].Name)
		}
	})
}
