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
	"github.com/quorumlock/quorumlock/internal/testing/simredis"
)

// A reply that reached the wrong call would count as a vote that the master never cast. Each test in
// this file covers one way in which a batch is split or retried, with calls whose replies differ.
// A test adds calls together with their expected replies, and sendAndCheck then makes the assertions.
// A reply is written as "done TOKEN" (0 for a release), "held by VALUE", "has VALUE" or "gone".

const (
	// How often fixture.refuse fails a call.
	once   = 1
	always = 1000 // more refusals than any test uses up

	deniedKey = "NOPERM this user has no permissions to access one of the keys used as arguments"
)

// While the pool refuses to dial, only extensions are sent, on a connection outside the pool.
func TestDetourGivesEachExtensionItsOwnReply(t *testing.T) {
	withFixture(t, defaultOptions, func(f *fixture) {
		f.pausePool()
		f.add(testCall{request: Request{Op: OpAcquire, Name: "taken"}, holder: "rival", want: "no connection"})
		f.addExtension("a")
		f.add(testCall{
			request: Request{Op: OpExtend, Name: "lost", Token: 1},
			holder:  "thief",
			want:    "no connection", // a detour reports only successes
		})
		f.add(testCall{request: Request{Op: OpRelease, Name: "released"}, holder: "ours", want: "no connection"})
		f.addExtension("b")
		f.add(testCall{request: Request{Op: OpAcquire, Name: "free"}, want: "no connection"})
		f.addExtension("c")

		f.sendAndCheck()
	})
}

// One script call takes at most maxBatch requests, so a larger batch is split.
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

// The server reports a missing script partway through the batch, so the client resends the rest.
func TestScriptThatVanishesInABatchLeavesEachCallItsOwnReply(t *testing.T) {
	withPlainAndWrappedClient(t, func(f *fixture) {
		f.refuse("unlucky", "NOSCRIPT No matching script", once)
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
		f.add(testCall{
			request: Request{Op: OpExtend, Name: "forbidden", Token: 1},
			holder:  "ours",
			want:    deniedKey,
		})
		f.addMixedCalls()

		f.sendAndCheck()
	})
}

// This ACL denies access to a lock's wait list, so the client retries
// the release without that key.
func TestReleaseWithoutTheWaitListGetsItsOwnReply(t *testing.T) {
	withPlainAndWrappedClient(t, func(f *fixture) {
		f.refuse(WaitersKey("old"), deniedKey, always)
		f.refuse(WaitersKey("old and gone"), deniedKey, always)
		f.warmUp()
		f.addMixedCalls()
		f.add(testCall{request: Request{Op: OpRelease, Name: "old"}, holder: "ours", want: "done 0"})
		f.add(testCall{request: Request{Op: OpRelease, Name: "old and gone"}, want: "gone"})
		f.addMixedCalls()

		f.sendAndCheck()
	})
}

func TestCallThatWaitsForAMovingSlotGetsItsOwnReply(t *testing.T) {
	withPlainAndWrappedClient(t, func(f *fixture) {
		const refusals = 4
		f.refuse("moving", "TRYAGAIN Multiple keys request during rehashing of slot", refusals)
		f.refuse("moving too", "CLUSTERDOWN The cluster is down", refusals-1) // recovers first
		f.warmUp()
		f.addMixedCalls()
		f.addExtension("moving")
		f.addMixedCalls()
		f.add(testCall{
			request: Request{Op: OpAcquire, Name: "moving too"},
			holder:  "rival",
			want:    "held by rival",
		})

		f.sendAndCheck()
	})
}

// A release that is sent again finds its key gone, and still counts as a success. That exception must
// not apply to any other call in the batch.
func TestBatchThatIsSentAgainGivesEachCallItsOwnReply(t *testing.T) {
	withPlainAndWrappedClient(t, func(f *fixture) {
		// Open the connection that will break. This takes several calls, because a wrapped client has a
		// separate pool for pipelines.
		f.addMixedCalls()
		f.sendAndCheck()

		// The release of an expired lease gets no credit, because its key may have been gone already.
		f.addMixedCalls()
		f.add(testCall{request: Request{Op: OpRelease, Name: "lapsed", Lapsed: true}, want: "gone"})
		f.addMixedCalls()

		// The server runs the batch, but the connection is reset before the replies arrive.
		heal := f.link.Break(simredis.Fault{HoldsReplies: true})
		time.AfterFunc(10*time.Millisecond, func() {
			value, _ := f.server.Get("released0") // the first lock that addMixedCalls releases
			assert.Empty(f, value, "the server must run the batch before the connection breaks")
			f.link.Reset()
			heal()
		})

		f.sendAndCheck()
	})
}

// Both slots of each lock are taken. The request is for the second, so the reply must name that slot's
// holder, and not one of another slot or lock.
func TestBatchWithExtraKeysGivesEachCallItsOwnSlots(t *testing.T) {
	withPlainAndWrappedClient(t, func(f *fixture) {
		for _, name := range []string{"a", "b"} {
			f.addMixedCalls()
			f.server.Do("SET", SlotKey(name, 1), "second of "+name, "PX", "60000")
			secondSlot := Request{Op: OpAcquire, Name: name, Slots: 2, Slot: 1}
			f.add(testCall{request: secondSlot, holder: "first of " + name, want: "held by second of " + name})
		}

		f.sendAndCheck()
	})
}

func TestLookGivesEachCallItsOwnReply(t *testing.T) {
	withPlainAndWrappedClient(t, func(f *fixture) {
		f.server.Do("SET", SlotKey("slots", 2), "holder")
		f.add(testCall{request: LookRequest("a", "a"), holder: "holder of a", want: "has holder of a"})
		f.add(testCall{request: LastSlotRequest("slots", 4), want: "done 2"}) // the last slot in use, of 4
		f.add(testCall{request: LookRequest("free", "free"), want: "gone"})
		f.add(testCall{request: LookRequest("b", "b"), holder: "holder of b", want: "has holder of b"})

		f.sendAndCheck()
	})
}

// The batch is being retried on another server. The middle call has already succeeded on the former
// one, so the retry must not replace its reply.
func TestReadKeepsTheServerOfAnEarlierSuccess(t *testing.T) {
	former, current := serverOf("1"), serverOf("2")
	part := unsentBatch(Request{Op: OpExtend}, Request{Op: OpExtend}, Request{Op: OpExtend})
	part[1].Reply = Reply{Status: Done, Token: 7, Server: former}
	w := &worker{conn: &connection{server: current}, lastServer: current}

	const doneWithToken5, gone = "5", "G"
	w.read(doneWithToken5+"\n"+gone+"\n"+gone, part, noRecentReports)

	assert.Equal(t, Reply{Status: Done, Token: 5, Server: current}, part[0].Reply)
	assert.Equal(t, Reply{Status: Done, Token: 7, Server: former}, part[1].Reply)
	assert.Equal(t, Reply{Status: Gone, Server: current}, part[2].Reply)
}

// The router spreads these requests over the queues of three shards, each for ordinary requests, slow
// requests and looks.
func TestGatherGivesEachRequestItsOwnReplyFromAllQueues(t *testing.T) {
	withFixture(t, func(o *redis.Options) { o.PoolSize = 40 }, func(f *fixture) {
		masters := NewMasters([]Master{f.master}, clock.Runtime())
		defer masters.Close()

		// Pretend that the server is a cluster of three shards.
		masters.routers[0].shards = &shards{
			addressFor: func(name string) (string, error) { return strconv.Itoa(len(name) % 3), nil },
			pending:    map[string]*pendingLock{},
		}
		masters.routers[0].shards.loaded.Store(true)

		for i := range 4 {
			f.addMixedCalls()
			f.addExtension(fmt.Sprint("slow", i))
			f.batch[len(f.batch)-1].Slow = true
			name := strings.Repeat("x", i+1) // the length selects the shard
			f.add(testCall{request: LookRequest(name, name), holder: name, want: "has " + name})
		}

		replies := masters.Gather(f.Context(), time.Second, len(f.batch), func(i int, to Receiver) {
			masters.SendTo(0, f.batch[i].Request, to)
		})

		for i, reply := range replies {
			assert.Equal(f, f.want[i], summary(reply), "%v of %q", f.batch[i].Op, f.batch[i].Name)
		}
	})
}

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

// defaultOptions leaves the options of a fixture's client unchanged.
func defaultOptions(*redis.Options) {}

// withFixture runs a test in virtual time. It first calls configure with the client's options.
func withFixture(t *testing.T, configure func(*redis.Options), test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		network := simredis.NewNetwork(1)
		defer time.Sleep(time.Minute) // until the worker and go-redis's goroutines have exited
		defer network.Close()
		f := &fixture{T: t, server: network.NewServer()}
		f.link = f.server.NewLink(time.Millisecond)

		o := f.link.Options()
		o.PoolSize = fixturePoolSize
		o.DialerRetries = 1
		o.MaxRetries = -1 // disables retries
		configure(o)
		f.client = redis.NewClient(o)
		defer f.client.Close()
		f.master = NewRedis(f.client, 1)
		f.master.inspection.standalone.Store(true) // so that a test's first batch is combined too

		test(f)
	})
}

// withPlainAndWrappedClient runs a test for each way of sending a batch. A plain go-redis client gets
// whole batches on one connection, unless the server's mode is unknown. In that case, and for a
// wrapped client, each request has its own script call.
func withPlainAndWrappedClient(t *testing.T, test func(*fixture)) {
	t.Run("plain", func(t *testing.T) { withFixture(t, defaultOptions, test) })
	t.Run("plain, mode unknown", func(t *testing.T) {
		withFixture(t, defaultOptions, func(f *fixture) {
			f.forgetMode()
			test(f)
		})
	})
	t.Run("wrapped", func(t *testing.T) {
		withFixture(t, defaultOptions, func(f *fixture) {
			f.master = NewRedis(struct{ redis.UniversalClient }{f.client}, 1)
			test(f)
		})
	})
}

// forgetMode leaves the fixture's master as in a new client, which has not yet read any INFO.
func (f *fixture) forgetMode() { f.master = NewRedis(f.client, 1) }

// pausePool makes as many dials fail as the pool has connections. go-redis then stops dialing for a
// while, although the server is reachable again.
func (f *fixture) pausePool() {
	heal := f.link.Break(simredis.Fault{Refuses: true})
	defer heal()
	for range fixturePoolSize {
		f.client.Ping(f.Context()) // fails, as intended
	}
	time.Sleep(10 * time.Millisecond) // the pool dials once more in the background, and then sleeps
}

// A testCall is a request with the state of its lock and its expected reply.
type testCall struct {
	request Request
	holder  string // the value in the lock's key beforehand, if any; the request's own is "ours"
	want    string // the summary of the reply
}

// add stores the call's holder on the server, and adds its request to the batch.
func (f *fixture) add(call testCall) {
	r := call.request
	r.Timeout = time.Second
	if r.Op != OpLook {
		r.Value, r.TTL = "ours", time.Minute
	}
	if call.holder != "" {
		f.server.Do("SET", r.Name, call.holder, "PX", "60000")
	}
	new(Masters).prepare(&r)
	f.batch = append(f.batch, Call{Request: &r})
	f.want = append(f.want, call.want)
}

// addExtension adds an extension that succeeds, and whose reply shows a counter of its own.
func (f *fixture) addExtension(name string) {
	token := Token(1000 + len(f.batch))
	f.server.Do("SET", CounterKey(name), fmt.Sprint(token))
	f.add(testCall{
		request: Request{Op: OpExtend, Name: name, Token: token},
		holder:  "ours",
		want:    fmt.Sprint("done ", token),
	})
}

// addMixedCalls adds five calls for locks of their own, all with different replies.
func (f *fixture) addMixedCalls() {
	n := strconv.Itoa(len(f.batch))
	f.add(testCall{
		request: Request{Op: OpAcquire, Name: "taken" + n},
		holder:  "rival" + n,
		want:    "held by rival" + n,
	})
	f.addExtension("extended" + n)
	f.add(testCall{request: Request{Op: OpExtend, Name: "expired" + n, Token: 1}, want: "gone"})
	f.add(testCall{request: Request{Op: OpRelease, Name: "released" + n}, holder: "ours", want: "done 0"})
	f.add(testCall{
		request: Request{Op: OpExtend, Name: "lost" + n, Token: 1},
		holder:  "thief" + n,
		want:    "held by thief" + n,
	})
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

// summary describes a reply in the few words that the tests expect.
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
	f.Helper()
	f.addExtension("first")
	f.sendAndCheck()
}
