package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testenv/testnet"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A cause is a reason for one master not to grant.
type cause struct {
	begin, end func(c *cluster, master int)
	code       string // of the server's error; "" if it has none
}

// commands returns a cause that begins and ends with a command.
func commands(begin, end, code string) cause {
	return cause{func(c *cluster, master int) { c.run(begin, master) }, func(c *cluster, master int) { c.run(end, master) }, code}
}

var causes = map[string]cause{
	"free":      {},
	"held":      commands("SET lock rival", "DEL lock", ""),
	"NOPERM":    commands("ACL SETUSER default -@scripting", "ACL SETUSER default +@all", "NOPERM"),
	"OOM":       commands("CONFIG SET maxmemory 1", "CONFIG SET maxmemory 0", "OOM"),
	"READONLY":  commands(becomeReplica, "REPLICAOF NO ONE", "READONLY"),
	"WRONGTYPE": commands("RPUSH lock 1", "DEL lock", "WRONGTYPE"),
	"MISCONF": {func(c *cluster, master int) {
		must(c.t, os.Mkdir(c.dump(master), 0o700)) // in the way of the file that is to be saved
		must(c.t, c.direct[master].ConfigSet(bounded(c.t), "save", "3600 1").Err())
		c.run("BGSAVE", master)
		eventually(c.t, "saving fails", func() bool {
			return strings.Contains(c.direct[master].Info(bounded(c.t), "persistence").Val(), "rdb_last_bgsave_status:err")
		})
	}, func(c *cluster, master int) {
		must(c.t, c.direct[master].ConfigSet(bounded(c.t), "save", "").Err())
		must(c.t, os.Remove(c.dump(master)))
	}, "MISCONF"},
	"hung":    {}, // the network loses its replies
	"refused": {func(c *cluster, master int) { c.kill(master) }, func(c *cluster, master int) { c.restart(master) }, ""},
}

// dump returns where a master saves its data.
func (c *cluster) dump(master int) string {
	c.t.Helper()
	dir, err := c.direct[master].ConfigGet(bounded(c.t), "dir").Result()
	must(c.t, err)
	return filepath.Join(dir["dir"], "dump.rdb")
}

// mustCount returns the *QuorumError in err. It checks that the counts add up, and that there is a reason for each of the five masters
// that did not grant.
func mustCount(t *testing.T, err error, op, name string) *redlock.QuorumError {
	t.Helper()
	e, ok := errors.AsType[*redlock.QuorumError](err)
	if !ok {
		t.Fatalf("no *QuorumError: %v", err)
	}
	if e.Op != op || e.Name != name || e.Need != 3 || e.Won+e.Lost+e.Unknown != 5 || len(e.Masters()) != 5-e.Won {
		t.Errorf("%s %q: %+v", op, name, e)
	}
	for _, reason := range e.Errors.WrappedErrors() {
		if _, ok := errors.AsType[*redlock.MasterError](reason); !ok || !errors.Is(err, reason) {
			t.Fatalf("no *MasterError: %v", reason)
		}
	}
	return e
}

func TestTryAcquireReturnsTheKindAndTheCausesOfAFailure(t *testing.T) {
	c := startServers(t, 5)
	for _, test := range []struct {
		masters string
		want    error
	}{
		{"held held free free free", nil},
		{"held held held free free", redlock.ErrHeld},
		{"held held held held held", redlock.ErrHeld},
		{"held held held hung hung", redlock.ErrHeld},
		{"held held held refused refused", redlock.ErrHeld},
		{"held refused refused free free", redlock.ErrHeld},
		{"held NOPERM OOM free free", redlock.ErrHeld},
		{"held held refused free free", redlock.ErrHeld},
		{"held held hung hung hung", redlock.ErrNoQuorum}, // although three masters do not grant before that is known
		{"held free refused refused hung", redlock.ErrNoQuorum},
		{"held NOPERM OOM READONLY free", redlock.ErrNoQuorum},
		{"hung hung hung free free", redlock.ErrNoQuorum},
		{"hung hung hung hung hung", redlock.ErrNoQuorum},
		{"refused refused refused free free", redlock.ErrNoQuorum},
		{"NOPERM NOPERM NOPERM free free", redlock.ErrNoQuorum},
		{"MISCONF MISCONF MISCONF free free", redlock.ErrNoQuorum},
		{"OOM OOM OOM free free", redlock.ErrNoQuorum},
		{"READONLY READONLY READONLY free free", redlock.ErrNoQuorum},
		{"WRONGTYPE WRONGTYPE WRONGTYPE free free", redlock.ErrNoQuorum},
		{"NOPERM OOM READONLY free free", redlock.ErrNoQuorum},
		{"MISCONF refused hung free free", redlock.ErrNoQuorum},
		{"NOPERM OOM free free free", nil},
		{"hung refused free free free", nil},
	} {
		t.Run(test.masters, func(t *testing.T) {
			c := c.in(t)
			kinds := strings.Fields(test.masters)
			var hung []string
			for master, kind := range kinds {
				if cause := causes[kind]; cause.begin != nil {
					cause.begin(c, master)
					t.Cleanup(func() { cause.end(c, master) })
				}
				if kind == "hung" {
					hung = append(hung, c.addrs()[master])
				}
			}

			var err error
			inVirtualTime(t, func(t *testing.T, n *virtualNetwork) {
				n.stall(hung...)
				var l *redlock.Lock
				l, err = n.client(n.clients(c.addrs()...), redlock.WithMasterTimeout(500*time.Millisecond)).TryAcquire(t.Context(), "lock")
				if err == nil {
					mustRelease(t, l)
				}
			})
			if test.want == nil {
				must(t, err)
				return
			}
			requireOnlyError(t, err, test.want)
			for _, reason := range mustCount(t, err, "acquire", "lock").Errors.WrappedErrors() {
				e, _ := errors.AsType[*redlock.MasterError](reason)
				master := slices.Index(c.addrs(), e.Node)
				if master < 0 {
					t.Fatalf("no master has the address %q", e.Node)
				}
				if errors.Is(e, redlock.ErrNotAwaited) || kinds[master] == "hung" && errors.Is(e, os.ErrDeadlineExceeded) {
					continue
				}
				if kind := kinds[master]; kind == "free" || e.Refused() != (kind == "held") || !strings.Contains(e.Error(), causes[kind].code) {
					t.Errorf("master %d is %s: %v", master, kind, e)
				}
			}
		})
	}
}

func TestAcquireReturnsWhyItsLastAttemptFailed(t *testing.T) {
	for want, begin := range map[error]func(m *memoryMasters){
		redlock.ErrHeld:     func(m *memoryMasters) { m.put("lock", "rival", 0, 1, 2) },
		redlock.ErrNoQuorum: func(m *memoryMasters) { m.fault = failOn(errRequestLost, 0, 1, 2) },
		redlock.ErrExpired:  func(m *memoryMasters) { m.after = func(request) { m.clock.Advance(time.Hour) } },
	} {
		synctest.Test(t, func(t *testing.T) {
			m := newMemoryMasters(5)
			begin(m)
			client := m.client(t)
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
			defer cancel()
			_, err := client.Acquire(ctx, "lock") // waits by a clock that stands still
			mustBe(t, err, context.DeadlineExceeded, want)
			mustCount(t, err, "acquire", "lock")

			ctx, cancel = context.WithCancel(t.Context())
			_, err = client.Acquire(ctx, "lock", redlock.WithTrace(&redlock.Trace{Refused: func(string, error) { cancel() }}))
			mustBe(t, err, context.Canceled, want)
		})
	}
}

func TestAcquireReturnsTheCauseOfACanceledContext(t *testing.T) {
	m, client := clientInMemory(t)
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(errOwn)
	for _, err := range eachCall(t, client, ctx, "lock") {
		mustBe(t, err, context.Canceled, errOwn)
	}
	mustHaveSentNothing(t, m)
	l := mustAcquire(t, client, "lock")
	mustBe(t, second(client.Acquire(ctx, "lock")), context.Canceled)
	mustRelease(t, l)
	mustHaveNoQueue(t, client)
}

func TestTryAcquireReturnsTheErrorsOfTheNetworkAndTheServer(t *testing.T) {
	addr := testnet.UnusedAddr(t)
	_, err := newClient(t, clientsOf(t, addr)).TryAcquire(bounded(t), "lock")
	requireOnlyError(t, err, redlock.ErrNoQuorum)
	if refused, ok := errors.AsType[*net.OpError](err); !ok || refused.Addr.String() != addr {
		t.Errorf("got %v", err)
	}
	c := startMasters(t, 1)
	c.run("RPUSH lock 1")
	_, err = c.client().TryAcquire(bounded(t), "lock")
	if !redis.HasErrorPrefix(err, "WRONGTYPE") {
		t.Errorf("got %v", err)
	}
}

// The client's timeout and that of the connection end at about the same time. The error must not depend on which comes first.
func TestReleaseReportsAConnectionTimeoutAsAMissingReply(t *testing.T) {
	c := startMasters(t, 1)
	clients := c.warm(c.clients())
	c.pause(0)
	defer c.resume(0)
	master := transport.NewMasters([]transport.Master{transport.NewRedis(clients[0], 1)}, clock.System())
	const timeout = 100 * time.Millisecond
	reply := master.Gather(bounded(t), long, 1, func(_ int, to transport.Receiver) { // waits for the connection's timeout
		master.SendTo(0, &transport.Request{Op: transport.OpRelease, Name: "lock", Value: "ours", Timeout: timeout}, to)
	})[0]
	if got, want := fmt.Sprint(reply.Err), transport.TooLate(timeout).Error(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestQuorumErrorDescribesEachMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(9)
		m.put("lock", goneHolder, 1, 2, 3, 4, 5)
		m.fault = failOn(errOwn, 6, 7)
		m.delays = []time.Duration{8: 100 * time.Millisecond}
		_, err := m.client(t).TryAcquire(t.Context(), "lock")
		mustBe(t, err, redlock.ErrHeld, errOwn)
		e, _ := errors.AsType[*redlock.QuorumError](err)
		mustEqual(t, "Need, Won, Lost and Unknown", [4]int{e.Need, e.Won, e.Lost, e.Unknown}, [4]int{5, 1, 5, 3})
		mustEqual(t, "the owner", e.Owner, "web-3:4242")
		mustEqual(t, "the reasons", strings.Join(e.Reasons(), "; "), "master 7, master 8: "+errOwn.Error())
		mustEqual(t, "masters that did not grant", len(e.Masters()), 8)
		for i, master := range e.Masters() {
			mustEqual(t, "the name", master.Master(), fmt.Sprint("master ", i+2))
			mustEqual(t, master.Master()+" refused", master.Refused(), i < 5)
			mustEqual(t, master.Master()+" is pending", master.Pending(), i == 7)
		}
	})
}

func TestQuorumErrorCountsAMissingKeyAsARefusal(t *testing.T) {
	for op, call := range map[string]func(*redlock.Lock, context.Context) error{
		"extend": (*redlock.Lock).Extend, "release": (*redlock.Lock).Release,
	} {
		m, l := lockInMemory(t)
		m.clock.Advance(time.Second)
		m.put("lock", "", 0, 1, 2, 3, 4)
		for _, master := range mustCount(t, call(l, t.Context()), op, "lock").Masters() {
			mustEqual(t, op+": refused", master.Refused(), true)
		}
	}
}

func TestSentinelsMatchOnlyTheirDocumentedParents(t *testing.T) {
	for err, parent := range map[error]error{
		redlock.ErrRevoked: redlock.ErrLost, redlock.ErrClosed: redlock.ErrInvalid, redlock.ErrUnfit: redlock.ErrInvalid,
	} {
		requireOnlyError(t, err, parent)
		mustEqual(t, fmt.Sprintf("%q matches %q", parent, err), errors.Is(parent, err), false)
	}
}

func TestRejoinErrorReportsWhenTheMasterVotesAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t, redlock.WithRejoinDelay(time.Minute))
		locks.Stop(2, 3, 4)
		locks.Start()
		time.Sleep(20 * time.Second)
		_, err := locks.TryAcquire(t.Context(), "lock")
		mustEqual(t, "masters without a vote", mustCount(t, err, "acquire", "lock").Unknown, 3)
		e, ok := errors.AsType[*redlock.RejoinError](err)
		if !ok || e.Left < 40*time.Second || e.Left > 42*time.Second {
			t.Fatalf("got %v, want 40 to 42 s left", err)
		}
		time.Sleep(e.Left)
		mustTryAcquire(t, t.Context(), locks.Client, "lock")
	})
}

func TestOperatorCallsReportACanceledContextAndAClosedClient(t *testing.T) {
	m, client := clientInMemory(t)
	mustAcquire(t, client, "lock")
	holders := statusOf(t, client, "lock").Holders
	sent := len(m.requests())
	check := func(ctx context.Context, want error) {
		t.Helper()
		mustBe(t, second(client.Status(ctx, "lock")), want)
		mustBe(t, client.CheckStuck(ctx, "lock"), want)
		mustBe(t, client.Revoke(ctx, holders, redlock.WithMaxWait(0)), want)
		mustEqual(t, "requests", len(m.requests()), sent)
	}
	var none context.Context
	check(none, redlock.ErrInvalid)
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	check(canceled, context.Canceled)
	requireOnlyError(t, client.CheckStuck(canceled, "lock"), context.Canceled) // and not an outage
	requireOnlyError(t, second(client.Status(canceled, "lock")), context.Canceled)
	must(t, client.Close())
	check(t.Context(), redlock.ErrClosed)
}
