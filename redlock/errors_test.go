package redlock_test

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testing/testnet"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// A masterCondition is a state that a test can put one master in.
type masterCondition struct {
	begin, end func(c *cluster, master int)
	code       string // of the server's error; "" if it has none
}

// conditionByCommands returns a condition that begins and ends with a command.
func conditionByCommands(begin, end, code string) masterCondition {
	return masterCondition{
		begin: func(c *cluster, master int) { c.run(begin, master) },
		end:   func(c *cluster, master int) { c.run(end, master) },
		code:  code,
	}
}

// masterConditions has the conditions by name. Only a "free" master grants the lock.
var masterConditions = map[string]masterCondition{
	"free":      {},
	"held":      conditionByCommands("SET lock rival", "DEL lock", ""),
	"NOPERM":    conditionByCommands("ACL SETUSER default -@scripting", "ACL SETUSER default +@all", "NOPERM"),
	"OOM":       conditionByCommands("CONFIG SET maxmemory 1", "CONFIG SET maxmemory 0", "OOM"),
	"READONLY":  conditionByCommands(becomeReplica, "REPLICAOF NO ONE", "READONLY"),
	"WRONGTYPE": conditionByCommands("RPUSH lock 1", "DEL lock", "WRONGTYPE"),
	"MISCONF":   {begin: (*cluster).breakSnapshots, end: (*cluster).disableSnapshots, code: "MISCONF"},
	"hung":      {}, // the network loses its replies
	"down": {
		begin: func(c *cluster, master int) { c.kill(master) },
		end:   func(c *cluster, master int) { c.restart(master) },
	},
}

// Three free masters out of five grant the lock. Otherwise the error is ErrHeld if at least three
// masters voted, that is, were free or held, and ErrNoQuorum if fewer did.
func TestTryAcquireReportsTheFailureKindAndEachMastersCause(t *testing.T) {
	c := startServers(t, 5)
	tests := []struct {
		masters string // the name of each master's condition
		want    error
	}{
		{masters: "held held free free free", want: nil},
		{masters: "held held held free free", want: redlock.ErrHeld},
		{masters: "held held held held held", want: redlock.ErrHeld},
		{masters: "held held held hung hung", want: redlock.ErrHeld},
		{masters: "held held held down down", want: redlock.ErrHeld},
		{masters: "held down down free free", want: redlock.ErrHeld},
		{masters: "held NOPERM OOM free free", want: redlock.ErrHeld},
		{masters: "held held down free free", want: redlock.ErrHeld},
		// The first timeout already rules out a grant, but only the last one shows the outage.
		{masters: "held held hung hung hung", want: redlock.ErrNoQuorum},
		{masters: "held free down down hung", want: redlock.ErrNoQuorum},
		{masters: "held NOPERM OOM READONLY free", want: redlock.ErrNoQuorum},
		{masters: "hung hung hung free free", want: redlock.ErrNoQuorum},
		{masters: "hung hung hung hung hung", want: redlock.ErrNoQuorum},
		{masters: "down down down free free", want: redlock.ErrNoQuorum},
		{masters: "NOPERM NOPERM NOPERM free free", want: redlock.ErrNoQuorum},
		{masters: "MISCONF MISCONF MISCONF free free", want: redlock.ErrNoQuorum},
		{masters: "OOM OOM OOM free free", want: redlock.ErrNoQuorum},
		{masters: "READONLY READONLY READONLY free free", want: redlock.ErrNoQuorum},
		{masters: "WRONGTYPE WRONGTYPE WRONGTYPE free free", want: redlock.ErrNoQuorum},
		{masters: "NOPERM OOM READONLY free free", want: redlock.ErrNoQuorum},
		{masters: "MISCONF down hung free free", want: redlock.ErrNoQuorum},
		{masters: "NOPERM OOM free free free", want: nil},
		{masters: "hung down free free free", want: nil},
	}
	for _, test := range tests {
		t.Run(test.masters, func(t *testing.T) {
			c := c.forTest(t)
			conditions := strings.Fields(test.masters)
			hung := c.beginConditions(conditions)

			// Virtual time lets the hung masters time out without a real wait.
			var err error
			inVirtualTime(t, func(t *testing.T, n *virtualNetwork) {
				n.stall(hung...)
				client := n.client(n.clients(c.addrs()...), redlock.WithMasterTimeout(500*time.Millisecond))
				var l *redlock.Lock
				l, err = client.TryAcquire(t.Context(), "lock")
				if err == nil {
					mustRelease(t, l)
				}
			})

			if test.want == nil {
				require.NoError(t, err)
				return
			}
			requireOnlyError(t, err, test.want)
			failure := requireQuorumError(t, err, "acquire", "lock")
			for _, reason := range failure.Errors.WrappedErrors() {
				var e *redlock.MasterError
				require.ErrorAs(t, reason, &e)
				require.Contains(t, c.addrs(), e.Node)
				master := slices.Index(c.addrs(), e.Node)
				assertErrorFitsCondition(t, e, conditions[master])
			}
		})
	}
}

// breakSnapshots makes a master fail to save its data, so that it refuses writes.
func (c *cluster) breakSnapshots(master int) {
	require.NoError(c.t, os.Mkdir(c.snapshotPath(master), 0o700)) // the snapshot cannot replace a folder
	require.NoError(c.t, c.direct[master].ConfigSet(bounded(c.t), "save", "3600 1").Err())
	c.run("BGSAVE", master)
	eventually(c.t, "saving fails", func() bool {
		return strings.Contains(c.direct[master].Info(bounded(c.t), "persistence").Val(), "rdb_last_bgsave_status:err")
	})
}

// disableSnapshots undoes breakSnapshots.
func (c *cluster) disableSnapshots(master int) {
	require.NoError(c.t, c.direct[master].ConfigSet(bounded(c.t), "save", "").Err())
	require.NoError(c.t, os.Remove(c.snapshotPath(master)))
}

// snapshotPath returns where a master saves its data.
func (c *cluster) snapshotPath(master int) string {
	c.t.Helper()
	dir, err := c.direct[master].ConfigGet(bounded(c.t), "dir").Result()
	require.NoError(c.t, err)
	return filepath.Join(dir["dir"], "dump.rdb")
}

// beginConditions puts each master in the named condition until the test ends. It returns the
// addresses of the "hung" masters, which the caller must stall.
func (c *cluster) beginConditions(names []string) (hung []string) {
	c.t.Helper()
	for master, name := range names {
		require.Contains(c.t, masterConditions, name)
		if condition := masterConditions[name]; condition.begin != nil {
			condition.begin(c, master)
			c.t.Cleanup(func() { condition.end(c, master) })
		}
		if name == "hung" {
			hung = append(hung, c.addrs()[master])
		}
	}
	return hung
}

// assertErrorFitsCondition checks that a master's error describes its condition, unless the call
// returned without waiting for that master.
func assertErrorFitsCondition(t *testing.T, e *redlock.MasterError, condition string) {
	t.Helper()
	timedOut := condition == "hung" && errors.Is(e, os.ErrDeadlineExceeded)
	if timedOut || errors.Is(e, redlock.ErrNotAwaited) {
		return
	}
	assert.NotEqual(t, "free", condition, "a free master is blamed: %v", e)
	assert.Equal(t, condition == "held", e.Refused(), "Refused of a %s master: %v", condition, e)
	assert.ErrorContains(t, e, masterConditions[condition].code)
}

func TestAcquireReturnsWhyItsLastAttemptFailed(t *testing.T) {
	tests := map[string]struct {
		prepare func(m *memoryMasters)
		want    error
	}{
		"a rival has the lock": {
			prepare: func(m *memoryMasters) { m.put("lock", "rival", 0, 1, 2) },
			want:    redlock.ErrHeld,
		},
		"a majority is unreachable": {
			prepare: func(m *memoryMasters) { m.fault = failOn(errRequestLost, 0, 1, 2) },
			want:    redlock.ErrNoQuorum,
		},
		"the attempt outlasts the lease": {
			prepare: func(m *memoryMasters) { m.after = func(request) { m.clock.Advance(time.Hour) } },
			want:    redlock.ErrExpired,
		},
	}
	for name, test := range tests {
		t.Run(name, inBubble(func(t *testing.T) {
			m := newMemoryMasters(5)
			test.prepare(m)
			client := m.client(t)

			// The wait ends at a deadline.
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
			defer cancel()
			_, err := client.Acquire(ctx, "lock") // the client's clock is stopped, so it makes one attempt
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.ErrorIs(t, err, test.want)
			requireQuorumError(t, err, "acquire", "lock")

			// The wait is canceled.
			ctx, cancel = context.WithCancel(t.Context())
			cancelOnRefusal := redlock.WithTrace(&redlock.Trace{Refused: func(string, error) { cancel() }})
			_, err = client.Acquire(ctx, "lock", cancelOnRefusal)
			require.ErrorIs(t, err, context.Canceled)
			require.ErrorIs(t, err, test.want)
		}))
	}
}

func TestAcquireReturnsTheCauseOfACanceledContext(t *testing.T) {
	m, client := clientInMemory(t)
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(errCaller)

	for _, err := range acquisitionErrors(t, client, ctx, "lock") {
		require.ErrorIs(t, err, context.Canceled)
		require.ErrorIs(t, err, errCaller)
	}
	assertNothingSent(t, m)

	// The call does not queue behind a holder either.
	l := mustAcquire(t, client, "lock")
	_, err := client.Acquire(ctx, "lock")
	require.ErrorIs(t, err, context.Canceled)
	mustRelease(t, l)
	assertNoQueues(t, client)
}

func TestTryAcquireWrapsNetworkErrors(t *testing.T) {
	addr := testnet.UnusedAddr(t)

	_, err := newClient(t, clientsOf(t, addr)).TryAcquire(bounded(t), "lock")

	requireOnlyError(t, err, redlock.ErrNoQuorum)
	var refused *net.OpError
	require.ErrorAs(t, err, &refused)
	assert.Equal(t, addr, refused.Addr.String())
}

func TestTryAcquireWrapsServerErrors(t *testing.T) {
	c := startMasters(t, 1)
	c.run("RPUSH lock 1")

	_, err := c.client().TryAcquire(bounded(t), "lock")

	assert.True(t, redis.HasErrorPrefix(err, "WRONGTYPE"), "got %v, want the server's WRONGTYPE", err)
}

// The master timeout and the connection timeout fire at about the same time. The error must not depend on which
// comes first.
func TestReleaseReportsAConnectionTimeoutAsAMissingReply(t *testing.T) {
	c := startMasters(t, 1)
	clients := c.warm(c.clients())
	c.pause(0)
	defer c.resume(0)
	master := transport.NewMasters([]transport.Master{transport.NewRedis(clients[0], 1)}, clock.System())
	const timeout = 100 * time.Millisecond
	release := &transport.Request{Op: transport.OpRelease, Name: "lock", Value: "ours", Timeout: timeout}
	send := func(_ int, to transport.Receiver) { master.SendTo(0, release, to) }

	// Gather's own timeout is long, so the connection's timeout fires first.
	reply := master.Gather(bounded(t), long, 1, send)[0]

	assert.EqualError(t, reply.Err, transport.TooLate(timeout).Error())
}

func TestQuorumErrorDescribesEachMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// Of nine masters, one grants, five refuse, two fail, and the last one is slow. The
		// setup counts the masters from 0, but their names count from 1.
		m := newMemoryMasters(9)
		m.put("lock", goneHolder, 1, 2, 3, 4, 5)
		m.fault = failOn(errCaller, 6, 7)
		m.delays = []time.Duration{8: 100 * time.Millisecond}

		_, err := m.client(t).TryAcquire(t.Context(), "lock")

		require.ErrorIs(t, err, redlock.ErrHeld)
		require.ErrorIs(t, err, errCaller)
		var e *redlock.QuorumError
		require.ErrorAs(t, err, &e)
		assert.Equal(t, 5, e.Need)
		assert.Equal(t, 1, e.Won)
		assert.Equal(t, 5, e.Lost)
		assert.Equal(t, 3, e.Unknown)
		assert.Equal(t, "web-3:4242", e.Owner, "the owner that goneHolder names")
		assert.Equal(t, []string{"master 7, master 8: " + errCaller.Error()}, e.Reasons())

		var names, refused, pending []string
		for _, master := range e.Masters() {
			names = append(names, master.Master())
			if master.Refused() {
				refused = append(refused, master.Master())
			}
			if master.Pending() {
				pending = append(pending, master.Master())
			}
		}
		wantRefused := []string{"master 2", "master 3", "master 4", "master 5", "master 6"}
		assert.Equal(t, wantRefused, refused)
		assert.Equal(t, []string{"master 9"}, pending)
		assert.Equal(t, append(wantRefused, "master 7", "master 8", "master 9"), names, "masters that did not grant")
	})
}

func TestQuorumErrorCountsAMissingKeyAsARefusal(t *testing.T) {
	calls := map[string]func(*redlock.Lock, context.Context) error{
		"extend":  (*redlock.Lock).Extend,
		"release": (*redlock.Lock).Release,
	}
	for op, call := range calls {
		t.Run(op, func(t *testing.T) {
			m, l := lockInMemory(t)
			m.clock.Advance(time.Second) // Extend sends nothing while the lease is still full
			m.deleteOnAll("lock")

			err := call(l, t.Context())

			failure := requireQuorumError(t, err, op, "lock")
			for _, master := range failure.Masters() {
				assert.True(t, master.Refused(), "not a refusal: %v", master)
			}
		})
	}
}

func TestSentinelsMatchOnlyTheirDocumentedParents(t *testing.T) {
	parents := map[error]error{
		redlock.ErrRevoked: redlock.ErrLost,
		redlock.ErrUnfit:   redlock.ErrInvalid,
	}
	for err, parent := range parents {
		requireOnlyError(t, err, parent)
		assert.NotErrorIs(t, parent, err)
	}
}

func TestRejoinErrorReportsWhenTheMasterVotesAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay, elapsed, margin = time.Minute, 20 * time.Second, 2 * time.Second
		locks := redlocktest.New(t, redlock.WithRejoinDelay(delay))
		locks.Stop(2, 3, 4) // three of the five masters restart
		locks.Start()
		time.Sleep(elapsed)

		_, err := locks.TryAcquire(t.Context(), "lock")

		failure := requireQuorumError(t, err, "acquire", "lock")
		assert.Equal(t, 3, failure.Unknown, "masters without a vote")
		var e *redlock.RejoinError
		require.ErrorAs(t, err, &e)
		require.GreaterOrEqual(t, e.Left, delay-elapsed)
		require.LessOrEqual(t, e.Left, delay-elapsed+margin)

		time.Sleep(e.Left)
		mustTryAcquire(t, t.Context(), locks.Client, "lock")
	})
}

func TestOperatorCallsReportACanceledContextAndAClosedClient(t *testing.T) {
	m, client := clientInMemory(t)
	mustAcquire(t, client, "lock")
	holders := statusOf(t, client, "lock").Holders
	sent := len(m.requests())
	requireEachCallFails := func(ctx context.Context, want error) {
		t.Helper()
		_, err := client.Status(ctx, "lock")
		require.ErrorIs(t, err, want)
		require.ErrorIs(t, client.CheckStuck(ctx, "lock"), want)
		require.ErrorIs(t, client.Revoke(ctx, holders, redlock.WithMaxWait(0)), want)
		assert.Len(t, m.requests(), sent, "the calls must send nothing")
	}

	var nilContext context.Context
	requireEachCallFails(nilContext, redlock.ErrInvalid)

	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	requireEachCallFails(canceled, context.Canceled)
	requireOnlyError(t, client.CheckStuck(canceled, "lock"), context.Canceled) // and not an outage
	_, err := client.Status(canceled, "lock")
	requireOnlyError(t, err, context.Canceled)

	require.NoError(t, client.Close())
	requireEachCallFails(t.Context(), redlock.ErrClosed)
}

func TestAcquireReturnsIfOnlyAnOperatorCanHelp(t *testing.T) {
	m := newMemoryMasters(5)
	m.fault = failOn(serverError("ERR ACL failure in script: no right"), 0, 1, 2)

	_, err := m.client(t).Acquire(bounded(t), "lock") // the clock stands still, so a retry would hang

	requireOnlyError(t, err, redlock.ErrNoQuorum)
}

func TestAcquireGivesUpOnOtherDataAfterOneTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(5)
		m.fault = failOn(wrongType, 0, 1, 2)

		acquired := acquireAsync(bounded(t), m.client(t).Acquire, "lock")
		m.advanceUntil(t, "Acquire returns", redlock.DefaultRetryMax, func() bool { return len(acquired) > 0 })

		requireOnlyError(t, (<-acquired).err, redlock.ErrNoQuorum)
		assert.GreaterOrEqual(t, m.clock.Now().Boot, redlock.DefaultTTL, "time until Acquire gave up")
	})
}

// The context descends from that of "lock", so each call would wait for its own caller.
func TestAcquireRefusesToWaitForTheLockOfItsContext(t *testing.T) {
	client := newMemoryMasters(5).client(t)
	outer := mustAcquire(t, client, "lock")
	inner := mustTryAcquire(t, outer.Context(), client, "another lock")
	ctx := context.WithoutCancel(inner.Context())

	errs := map[string]error{
		"Acquire":    errorOf(client.Acquire(ctx, "lock")),
		"AcquireAll": errorOf(client.AcquireAll(ctx, []string{"a", "lock"})),
		"Names.Lock": errorOf(client.Names().Lock(ctx, "lock")),
		"Do":         client.Do(ctx, "lock", doNothing),
		"Lead":       client.Lead(ctx, "lock", doNothing),
	}

	for call, err := range errs {
		require.ErrorIs(t, err, redlock.ErrInvalid, call)
		require.ErrorIs(t, err, redlock.ErrHeld, call)
		require.ErrorContains(t, err, "WithReentrant, which does not exclude the holder's own goroutines", call)
	}

	mustRelease(t, outer)
	require.NoError(t, client.Do(ctx, "lock", doNothing))
}

// A key of another type counts as a holder if it expires, and as a failure if it does not. Acquire
// retries in both cases.
func TestAcquireWaitsUntilOtherDataIsGone(t *testing.T) {
	c := startMasters(t, 1)
	tests := map[string]struct {
		setExpiry   string
		wantRefusal error
	}{
		"the key expires":       {setExpiry: "EXPIRE lock 10000", wantRefusal: redlock.ErrHeld},
		"the key never expires": {setExpiry: "PERSIST lock", wantRefusal: redlock.ErrNoQuorum},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			c := c.forTest(t)
			c.run("HSET lock theirs 1")
			c.run(test.setExpiry)
			checkRefusalAndDeleteKey := redlock.WithTrace(&redlock.Trace{Refused: func(_ string, err error) {
				requireOnlyError(t, err, test.wantRefusal)
				c.withoutSettling().run("DEL lock")
			}})

			mustRelease(t, mustAcquire(t, c.client(), "lock", checkRefusalAndDeleteKey))
		})
	}
}

// requireQuorumError returns the *QuorumError in err. It checks that the counts add up, and that
// there is a reason for each of the five masters that did not grant.
func requireQuorumError(t *testing.T, err error, op, name string) *redlock.QuorumError {
	t.Helper()
	var e *redlock.QuorumError
	require.ErrorAs(t, err, &e)

	assert.Equal(t, op, e.Op)
	assert.Equal(t, name, e.Name)
	assert.Equal(t, 3, e.Need)
	assert.Equal(t, 5, e.Won+e.Lost+e.Unknown, "votes in %v", e)
	assert.Len(t, e.Masters(), 5-e.Won)
	for _, reason := range e.Errors.WrappedErrors() {
		require.ErrorAs(t, reason, new(*redlock.MasterError))
		require.ErrorIs(t, err, reason)
	}
	return e
}

func TestDeniedKeyThatLooksLikeAURLKeepsItsCauseAndAdvice(t *testing.T) {
	const name = "feed:https://example.test/@bob"
	c := startServers(t, 1)
	c.run("ACL SETUSER narrow on >secret ~quorumlock* &* +@all")
	client := c.connectAs("narrow:secret")
	m, onRedis8 := clientInMemory(t)
	m.setFault(func(int, request) error { return serverError("NOPERM No permissions to access the '" + name + "' key") })

	errs := []error{
		errorOf(client.Acquire(bounded(t), name)),
		errorOf(client.Status(bounded(t), name)),
		errorOf(client.CheckLocks(bounded(t), name)),
		errorOf(onRedis8.TryAcquire(bounded(t), name)),
	}

	for _, err := range errs {
		assert.ErrorContains(t, err, "~"+name)
	}
}

func TestRedactedReplyKeepsTheAdviceForItsCause(t *testing.T) {
	for reply, advice := range map[string]string{
		"NOPERM No permissions to access the 'https://bob@host' channel": "run `redlock doctor`",
		"CROSSSLOT Keys don't hash to the same slot: 'https://bob@host'": "needs a hash tag",
	} {
		m, client := clientInMemory(t)
		m.setFault(func(int, request) error { return serverError(reply) })

		assert.ErrorContains(t, errorOf(client.TryAcquire(bounded(t), "report")), advice)
	}
}

func TestCrossSlotErrorNamesAPrefixAsACause(t *testing.T) {
	m, client := clientInMemory(t)
	m.setFault(func(int, request) error { return serverError("CROSSSLOT Keys in request don't hash to the same slot") })

	assert.ErrorContains(t, errorOf(client.TryAcquire(bounded(t), "report")), "a hook's prefix needs a hash tag")
}
