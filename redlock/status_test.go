package redlock_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

func statusOf(t *testing.T, client *redlock.Client, name string, opts ...redlock.Option) redlock.Status {
	t.Helper()
	status, err := client.Status(t.Context(), name, opts...)
	must(t, err)
	return status
}

func onlyHolder(t *testing.T, client *redlock.Client, name string) redlock.Holder {
	t.Helper()
	status, err := client.Status(bounded(t), name)
	if err != nil || len(status.Holders) != 1 {
		t.Fatalf("%v, %v", status.Slots, err)
	}
	return status.Holders[0]
}

// Each master loses the key in turn, and a rival's attempt raises its counter before the holder repairs it.
func TestStatusKeepsTheTokenAndTheAgeOfARepairedHolder(t *testing.T) {
	c := startMasters(t, 3)
	client := c.client()
	l := mustAcquire(t, client, "job")
	c.awaitHeld("job")
	granted := onlyHolder(t, client, "job").Since
	for master := range 3 {
		c.run("FLUSHALL", master)
		c.run(fmt.Sprint("SET {job}:fence ", l.Token()+int64(master+1)), master)
		must(t, l.Extend(bounded(t)))
		c.awaitHeld("job")
		if h := onlyHolder(t, client, "job"); h.Token != l.Token() || !h.Since.Equal(granted) {
			t.Errorf("after %d repairs, the holder has token %d since %v, want %d since %v", master+1, h.Token, h.Since, l.Token(), granted)
		}
	}
	mustRelease(t, l)
	next := mustAcquire(t, client, "job")
	c.settle()
	mustEqual(t, "the token of the next holder", onlyHolder(t, client, "job").Token, next.Token())
}

// Earlier releases do not note the token.
func TestStatusEstimatesTheAgeOfAHolderWithAnUnknownToken(t *testing.T) {
	c := startMasters(t, 3)
	client := c.client()
	mustAcquire(t, client, "job")
	c.awaitHeld("job")
	granted := time.Now().Add(-72 * time.Hour).Truncate(time.Second)
	for master := range 3 {
		c.run(fmt.Sprint("SET ", transport.CounterKey("job"), " ", granted.Add(time.Duration(master)*time.Hour).UnixMicro()), master)
	}
	if h := onlyHolder(t, client, "job"); h.Token != 0 || !h.Since.Equal(granted) {
		t.Errorf("the holder has token %d since %v, want none since %v", h.Token, h.Since, granted)
	}
}

// No timeout ends before the test does. So a read that asked the silent shard would not return.
func TestStatusAsksOnlyTheShardOfTheLock(t *testing.T) {
	c := startMasters(t, 2)
	client := newClient(t, c.twoShards(c.masters[0].Addr))
	acquireExtendRelease(t, client, onFirstShard)
	l := mustAcquire(t, client, onSecondShard)
	onlyHolder(t, client, onSecondShard) // go-redis may load its table of commands from any shard
	c.pause(0)
	defer c.resume(0)
	for range 20 {
		mustEqual(t, "the token", onlyHolder(t, client, onSecondShard).Token, l.Token())
	}
}

// A statusStaller is a hook that holds back the pipelines of Status.
type statusStaller struct {
	idleHook
	stalled func()
	resume  chan struct{}
}

func (h statusStaller) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		if cmds[0].Name() == "get" {
			h.stalled()
			<-h.resume
		}
		return next(ctx, cmds)
	}
}

func TestAcquireDoesNotWaitForStatus(t *testing.T) {
	clients := startMasters(t, 1).clients()
	stalled := make(chan struct{})
	hook := statusStaller{idleHook{}, sync.OnceFunc(func() { close(stalled) }), make(chan struct{})}
	clients[0].AddHook(hook)
	client := newClient(t, clients)
	returned := make(chan error)
	go func() { returned <- second(client.Status(t.Context(), "job")) }()
	<-stalled
	acquireExtendRelease(t, client, "job")
	close(hook.resume)
	must(t, <-returned)
}

func TestStatusCombinesTheStatesOfTheMasters(t *testing.T) {
	// Each character is one master: free (-), down (?), or held by the owner of that name.
	for masters, want := range map[string]struct {
		state  redlock.State
		owners string
	}{
		"-----": {redlock.StateFree, ""},
		"a?---": {redlock.StateFree, ""},
		"aa---": {redlock.StateFree, ""},
		"--aaa": {redlock.StateHeld, "a"},
		"b?aaa": {redlock.StateHeld, "a"},
		"bb-aa": {redlock.StateSplit, "ab"},
		"--?aa": {redlock.StateUnknown, "a"},
		"bb?aa": {redlock.StateUnknown, "ab"},
		"--?ab": {redlock.StateUnknown, "ab"},
		"--???": {redlock.StateUnknown, ""},
	} {
		t.Run(masters, func(t *testing.T) {
			m, client := clientInMemory(t)
			var states []redlock.State
			for i, c := range masters {
				switch c {
				case '-':
					states = append(states, redlock.StateFree)
				case '?':
					states = append(states, redlock.StateUnknown)
					m.masters[i].Stop()
				default:
					states = append(states, redlock.StateHeld)
					m.put("lock", fmt.Sprintf("%040x %c", 'z'-c, c), i) // values sort in reverse order of owners
				}
			}
			status, err := client.Status(t.Context(), "lock")
			if want.state == redlock.StateUnknown {
				requireOnlyError(t, mustCount(t, err, "status", "lock"), redlock.ErrNoQuorum)
			} else {
				must(t, err)
			}
			mustEqual(t, "the state", status.State, want.state)
			owners := ""
			for _, h := range status.Holders {
				owners += h.Owner
				mustEqual(t, "the masters of "+h.Owner, h.Masters, strings.Count(masters, h.Owner))
				mustEqual(t, "time left", h.Left, redlock.NoLimit)
			}
			mustEqual(t, "the owners", owners, want.owners)
			for i, state := range states {
				got := status.Slots[0].Masters[i]
				mustEqual(t, got.Master+": state", got.State, state)
				mustEqual(t, got.Master+": holder", got.Holder, strings.Trim(masters[i:i+1], "-?"))
				mustEqual(t, got.Master+": has an error", got.Err != nil, state == redlock.StateUnknown)
				mustEqual(t, got.Master+": expiry is unknown", got.Left == redlock.UnknownLeft, state != redlock.StateHeld)
			}
		})
	}
}

func TestStatusReportsWhenTheHolderLosesItsQuorum(t *testing.T) {
	m := newMemoryMasters(5)
	client := m.client(t, redlock.WithQuorum(4), redlock.WithOwner("web"))
	l := mustAcquire(t, client, "lock")
	m.clock.Advance(time.Second)
	m.clock.StepWall(time.Hour) // only on the client
	value := m.get("lock")[0]
	for i, ms := range []string{"5000", "1000", "4000", "2000", "3000"} {
		m.masters[i].Store("lock").Do(m.now(), "SET", "lock", value, "PX", ms)
	}
	status := statusOf(t, client, "lock")
	slot, holder := status.Slots[0], status.Holders[0]
	mustEqual(t, "the name", status.Name, "lock")
	mustEqual(t, "the quorum", status.Quorum, 4)
	mustEqual(t, "the time", status.Time.UTC(), m.now())
	mustEqual(t, "the text", status.String(), slot.Summary)
	mustEqual(t, "the slot's token", slot.Token, l.Token())
	mustEqual(t, "the slot's time left", slot.Left, 2*time.Second)
	mustEqual(t, "the holder's time left", holder.Left, 2*time.Second)
	mustEqual(t, "the time of the grant", holder.Since.UTC(), epoch)
	mustEqual(t, "the last master", slot.Masters[4], redlock.MasterStatus{
		Master: "master 5", State: redlock.StateHeld, Holder: "web", Left: 3 * time.Second, Counter: l.Token(),
	})

	for _, notATime := range []string{"7", late} {
		m.put(transport.CounterKey("lock"), notATime, 0, 1, 2, 3, 4)
		mustEqual(t, "the time of token "+notATime, onlyHolder(t, client, "lock").Since, time.Time{})
	}
}

func TestStatusNamesEachKindOfHolder(t *testing.T) {
	m, client := clientInMemory(t, redlock.WithOwner("web"))
	mustAcquire(t, client, "writer")
	mustAcquire(t, client, "reader", redlock.WithShared())
	mustRelease(t, mustAcquire(t, client, "finished", redlock.WithMinHold(time.Hour)))
	mustAcquire(t, client, "revoked")
	mustBe(t, client.Revoke(t.Context(), statusOf(t, client, "revoked").Holders, redlock.WithMaxWait(0)), redlock.ErrHeld)
	m.put("foreign", "theirs", 2, 3, 4)
	for name, want := range map[string]struct {
		kind         redlock.HolderKind
		owner, shown string
	}{
		"writer":   {redlock.HolderExclusive, "web", "web"},
		"reader":   {redlock.HolderReader, "web", "shared"},
		"finished": {redlock.HolderExclusive, "web", "web (minimum hold)"},
		"revoked":  {redlock.HolderExclusive, "web", "web (revoked)"},
		"foreign":  {redlock.HolderForeign, "", "unknown"},
	} {
		slot := statusOf(t, client, name).Slots[0]
		h := slot.Holders[0]
		mustEqual(t, name+": Kind", h.Kind, want.kind)
		mustEqual(t, name+": Owner", h.Owner, want.owner)
		mustEqual(t, name+": the slot's Holder", slot.Holder, want.shown)
		mustEqual(t, name+": the master's Holder", slot.Masters[4].Holder, want.shown)
		mustEqual(t, name+": Finished", h.Finished, name == "finished")
		mustEqual(t, name+": Revoked", h.Revoked, name == "revoked")
		mustEqual(t, name+": Revocable", h.Revocable(), name != "foreign")
		if want.kind == redlock.HolderExclusive {
			mustEqual(t, name+": OwnerOf", redlock.OwnerOf(m.get(name)[4]), want.shown)
		}
	}
}

func TestStatusSearchesForSlotsUnlessTheCallGivesTheirNumber(t *testing.T) {
	_, client := clientInMemory(t)
	var slots [4]*redlock.Lock
	for range slots {
		l := mustAcquire(t, client, "lock", redlock.WithSlots(len(slots)))
		slots[l.Slot()] = l
	}
	mustRelease(t, slots[0])
	mustRelease(t, slots[3])
	status := statusOf(t, client, "lock")
	mustEqual(t, "the state", status.State, redlock.StateHeld)
	mustEqual(t, "slots", len(status.Slots), 4)
	mustEqual(t, "holders", len(status.Holders), 2)
	for i, h := range status.Holders {
		mustEqual(t, "the slot", h.Slot, i+1)
		mustEqual(t, "the token", h.Token, slots[i+1].Token())
	}
	mustEqual(t, "the state of slot 0", statusOf(t, client, "lock", redlock.WithSlots(1)).State, redlock.StateFree)
	mustEqual(t, "the slot of an ordinary caller", mustTryAcquire(t, t.Context(), client, "lock").Slot(), 0)
}

func TestStatusCountsWaitingClientsAndShowsWriterPriority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t)
		mustAcquire(t, locks.Client, "lock", redlock.WithShared())
		mustEqual(t, "GateClosed without a writer", statusOf(t, locks.Client, "lock").Slots[0].GateClosed, false)
		for range 2 {
			writer := locks.NewClient()
			for range 3 {
				go writer.Acquire(t.Context(), "lock")
			}
		}
		time.Sleep(time.Second)
		locks.Stop(0, 4)
		status := statusOf(t, locks.Client, "lock")
		mustEqual(t, "waiters", status.Waiters, 2)
		mustEqual(t, "GateClosed", status.Slots[0].GateClosed, true)
		mustFailToAcquire(t, locks.NewClient(redlock.WithShared()), "lock", redlock.ErrHeld)
	})
}

func TestStatusWaitsOneMasterTimeoutForASilentMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t)
		m.delays = []time.Duration{4: clock.Forever}
		took, err := m.measure(t, 100*time.Millisecond, func() error {
			return second(client.Status(t.Context(), "lock", redlock.WithMasterTimeout(2*time.Second)))
		})
		must(t, err)
		mustEqual(t, "the wait", took, 2*time.Second)
	})
}

func TestStatusReportsOtherData(t *testing.T) {
	c := startMasters(t, 1)
	client := c.client()
	c.run("RPUSH list theirs")
	c.run("EXPIRE list 3600")
	h := onlyHolder(t, client, "list")
	mustEqual(t, "Kind", h.Kind, redlock.HolderOtherType)
	mustEqual(t, "Revocable", h.Revocable(), false)
	c.set("{lock}:fence", "text")
	requireOnlyError(t, second(client.Status(bounded(t), "lock")), redlock.ErrNoQuorum)
}

func TestStatusOmitsAReaderWhoseLeaseHasExpired(t *testing.T) {
	m, client := clientInMemory(t, redlock.WithShared())
	mustAcquire(t, client, "lock")
	mustAcquire(t, client, "lock", redlock.WithTTL(time.Second))
	mustEqual(t, "readers", len(statusOf(t, client, "lock", redlock.WithSlots(2)).Holders), 2)
	m.clock.Advance(2 * time.Second)
	mustEqual(t, "time left", onlyHolder(t, client, "lock").Left, 8*time.Second)
}

func TestStatusIgnoresTheClocksOfAMinority(t *testing.T) {
	m := newMemoryMasters(5)
	for i, skew := range map[int]time.Duration{0: time.Hour, 2: -time.Hour} {
		m.masters[i] = fake.New(i+1, &m.mu, func() time.Time { return m.now().Add(skew) })
	}
	mustEqual(t, "the time", statusOf(t, m.client(t), "lock").Time.UTC(), epoch)
}

func TestStatusShowsAReservationUntilTheWaiterTakesTheLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t)
		l := mustAcquire(t, locks.Client, "lock")
		slow := &redlock.Trace{RoundStarted: func(redlock.Op, string) { time.Sleep(time.Millisecond) }}
		acquired := acquireAsync(t.Context(), locks.NewClient().Acquire, "lock", redlock.WithTrace(slow))
		time.Sleep(time.Second)
		mustRelease(t, l)
		status := statusOf(t, locks.Client, "lock")
		mustEqual(t, "the state", status.State, redlock.StateReserved)
		mustEqual(t, "holders", len(status.Holders), 0)
		awaitGrant(t, acquired)
	})
}
