package redlock_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// A token is normally the time of its grant in microseconds, which is how Status knows the age of a holder. Status
// reports an ordinary lock as a single slot, Slots[0]. clientInMemory has five masters, so three are a quorum.

// Each master loses the key in turn, and its counter is raised as if by a rival's attempt. The holder's next
// extension then restores (repairs) the key. Status must report the original token, and not a raised counter.
func TestStatusKeepsTheTokenAndTheAgeOfARepairedHolder(t *testing.T) {
	c := startMasters(t, 3)
	client := c.client()
	l := mustAcquire(t, client, "job")
	c.awaitHeld("job")
	granted := onlyHolder(t, client, "job").Since

	for master := range 3 {
		c.run("FLUSHALL", master)
		c.run(fmt.Sprint("SET {job}:fence ", l.Token()+int64(master+1)), master)
		require.NoError(t, l.Extend(bounded(t)))
		c.awaitHeld("job")

		h := onlyHolder(t, client, "job")
		assert.Equal(t, l.Token(), h.Token, "after the repair of master %d", master)
		assert.WithinDuration(t, granted, h.Since, 0, "after the repair of master %d", master)
	}

	mustRelease(t, l)
	next := mustAcquire(t, client, "job")
	c.settle()
	assert.Equal(t, next.Token(), onlyHolder(t, client, "job").Token, "the token of the next holder")
}

// The masters may lack a record of the token. If the counters differ, the smallest one dates the grant.
func TestStatusEstimatesTheAgeOfAHolderWithAnUnknownToken(t *testing.T) {
	c := startMasters(t, 3)
	client := c.client()
	mustAcquire(t, client, "job")
	c.awaitHeld("job")
	granted := time.Now().Add(-72 * time.Hour).Truncate(time.Second)
	for master := range 3 {
		counter := granted.Add(time.Duration(master) * time.Hour).UnixMicro()
		c.run(fmt.Sprint("SET ", transport.CounterKey("job"), " ", counter), master)
	}

	h := onlyHolder(t, client, "job")

	assert.Zero(t, h.Token)
	assert.WithinDuration(t, granted, h.Since, 0)
}

// All timeouts are longer than the test, so a read from the paused shard would hang.
func TestStatusQueriesOnlyTheLocksShard(t *testing.T) {
	c := startMasters(t, 2)
	client := newClient(t, c.twoShards(c.masters[0].Addr))
	acquireExtendRelease(t, client, onFirstShard)
	l := mustAcquire(t, client, onSecondShard)
	onlyHolder(t, client, onSecondShard) // go-redis may load its table of commands from any shard
	c.pause(0)
	defer c.resume(0)

	for range 20 {
		assert.Equal(t, l.Token(), onlyHolder(t, client, onSecondShard).Token)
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
	hook := statusStaller{stalled: sync.OnceFunc(func() { close(stalled) }), resume: make(chan struct{})}
	clients[0].AddHook(hook)
	client := newClient(t, clients)
	returned := make(chan error)
	go func() { returned <- errorOf(client.Status(t.Context(), "job")) }()
	<-stalled

	// These calls would hang if they were queued behind the stalled Status.
	acquireExtendRelease(t, client, "job")

	close(hook.resume)
	require.NoError(t, <-returned)
}

func TestStatusCombinesTheMastersStates(t *testing.T) {
	// A master is either free, down, or held by the named owner.
	const free, down = "free", "down"
	// A key's value is 40 hex digits and its owner. These values sort in the opposite order of their owners, so
	// the test notices if Status sorts the holders by value instead of by owner.
	values := map[string]string{"a": fmt.Sprintf("%040x a", 25), "b": fmt.Sprintf("%040x b", 24)}
	wantSummaries := map[string]masterSummary{
		free: {state: redlock.StateFree},
		down: {state: redlock.StateUnknown, failed: true},
		"a":  {state: redlock.StateHeld, holder: "a", expiryKnown: true},
		"b":  {state: redlock.StateHeld, holder: "b", expiryKnown: true},
	}
	type holder struct {
		owner   string
		masters int
	}
	tests := []struct {
		name        string
		masters     []string
		wantState   redlock.State
		wantHolders []holder
	}{
		{
			name:      "all masters are free",
			masters:   []string{free, free, free, free, free},
			wantState: redlock.StateFree,
		},
		{
			name:      "a free quorum outweighs a key and a failure",
			masters:   []string{"a", down, free, free, free},
			wantState: redlock.StateFree,
		},
		{
			name:      "a free quorum outweighs two keys",
			masters:   []string{"a", "a", free, free, free},
			wantState: redlock.StateFree,
		},
		{
			name:        "one owner has a quorum",
			masters:     []string{free, free, "a", "a", "a"},
			wantState:   redlock.StateHeld,
			wantHolders: []holder{{owner: "a", masters: 3}},
		},
		{
			name:        "a quorum hides the owner of a stray key",
			masters:     []string{"b", down, "a", "a", "a"},
			wantState:   redlock.StateHeld,
			wantHolders: []holder{{owner: "a", masters: 3}},
		},
		{
			name:        "neither owner has a quorum",
			masters:     []string{"b", "b", free, "a", "a"},
			wantState:   redlock.StateSplit,
			wantHolders: []holder{{owner: "a", masters: 2}, {owner: "b", masters: 2}},
		},
		{
			name:        "the failed master decides between free and held",
			masters:     []string{free, free, down, "a", "a"},
			wantState:   redlock.StateUnknown,
			wantHolders: []holder{{owner: "a", masters: 2}},
		},
		{
			name:        "the failed master decides between two owners",
			masters:     []string{"b", "b", down, "a", "a"},
			wantState:   redlock.StateUnknown,
			wantHolders: []holder{{owner: "a", masters: 2}, {owner: "b", masters: 2}},
		},
		{
			name:        "the failed master decides between free and split",
			masters:     []string{free, free, down, "a", "b"},
			wantState:   redlock.StateUnknown,
			wantHolders: []holder{{owner: "a", masters: 1}, {owner: "b", masters: 1}},
		},
		{
			name:      "a quorum is down",
			masters:   []string{free, free, down, down, down},
			wantState: redlock.StateUnknown,
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			m, client := clientInMemory(t)
			for i, master := range test.masters {
				if master == down {
					m.masters[i].Stop()
				} else if master != free {
					m.put("lock", values[master], i)
				}
			}

			status, err := client.Status(t.Context(), "lock")

			if test.wantState == redlock.StateUnknown {
				requireOnlyError(t, requireQuorumError(t, err, "status", "lock"), redlock.ErrNoQuorum)
			} else {
				require.NoError(t, err)
			}
			assert.Equal(t, test.wantState, status.State)

			var holders []holder
			for _, h := range status.Holders {
				holders = append(holders, holder{owner: h.Owner, masters: h.Masters})
				assert.Equal(t, redlock.NoLimit, h.Left, "the keys have no expiry")
			}
			assert.Equal(t, test.wantHolders, holders)

			for i, master := range test.masters {
				got := status.Slots[0].Masters[i]
				assert.Equal(t, wantSummaries[master], summarize(got), "status: %+v", got)
			}
		})
	}
}

// A masterSummary has the parts of a MasterStatus that follow from the master's condition.
type masterSummary struct {
	state       redlock.State
	holder      string
	failed      bool
	expiryKnown bool
}

func summarize(s redlock.MasterStatus) masterSummary {
	return masterSummary{
		state:       s.State,
		holder:      s.Holder,
		failed:      s.Err != nil,
		expiryKnown: s.Left != redlock.UnknownLeft,
	}
}

func TestStatusDescribesAHolderAndWhenItLosesItsQuorum(t *testing.T) {
	m := newMemoryMasters(5)
	client := m.client(t, redlock.WithQuorum(4), redlock.WithOwner("web"))
	l := mustAcquire(t, client, "lock")
	m.clock.Advance(time.Second)
	m.clock.StepWall(time.Hour) // only on the client, whose clock Status must ignore
	value := m.get("lock")[0]
	// The quorum of four is lost when the second key expires, in 2 s.
	millisecondsLeft := []string{"5000", "1000", "4000", "2000", "3000"}
	for i, ms := range millisecondsLeft {
		m.masters[i].Store("lock").Do(m.now(), "SET", "lock", value, "PX", ms)
	}

	status := statusOf(t, client, "lock")

	slot, holder := status.Slots[0], status.Holders[0]
	assert.Equal(t, "lock", status.Name)
	assert.Equal(t, 4, status.Quorum)
	assert.Equal(t, m.now(), status.Time.UTC())
	assert.Equal(t, slot.Summary, status.String())
	assert.Equal(t, l.Token(), slot.Token)
	assert.Equal(t, 2*time.Second, slot.Left)
	assert.Equal(t, 2*time.Second, holder.Left)
	assert.Equal(t, epoch, holder.Since.UTC(), "the lock was granted when the clock started")
	assert.Equal(t, redlock.MasterStatus{
		Master: "master 5", State: redlock.StateHeld, Holder: "web", Left: 3 * time.Second, Counter: l.Token(),
	}, slot.Masters[4], "the last master")
}

// A counter that is far in the past or in the future cannot be the time of the grant.
func TestStatusDoesNotDateAGrantByAnImplausibleCounter(t *testing.T) {
	m := newMemoryMasters(5)
	client := m.client(t, redlock.WithQuorum(4), redlock.WithOwner("web"))
	mustAcquire(t, client, "lock")
	m.clock.Advance(time.Second)
	m.clock.StepWall(time.Hour) // only on the client, whose clock Status must ignore
	require.Equal(t, epoch, onlyHolder(t, client, "lock").Since.UTC(), "the grant time for the real token")

	for _, notATime := range []string{"7", highCounter} {
		m.putOnAll(transport.CounterKey("lock"), notATime)
		assert.Equal(t, time.Time{}, onlyHolder(t, client, "lock").Since, "the grant time for token %s", notATime)
	}
}

func TestStatusNamesEachKindOfHolder(t *testing.T) {
	m, client := clientInMemory(t, redlock.WithOwner("web"))
	// Each case below reads the lock that has its name.
	mustAcquire(t, client, "writer")
	mustAcquire(t, client, "reader", redlock.WithShared())
	mustRelease(t, mustAcquire(t, client, "finished", redlock.WithMinHold(time.Hour)))
	mustAcquire(t, client, "revoked")
	err := client.Revoke(t.Context(), statusOf(t, client, "revoked").Holders, redlock.WithMaxWait(0))
	require.ErrorIs(t, err, redlock.ErrHeld)
	m.put("foreign", "theirs", 2, 3, 4)

	tests := map[string]struct {
		kind                           redlock.HolderKind
		owner, shown                   string
		finished, revoked, irrevocable bool
	}{
		"writer":   {kind: redlock.HolderExclusive, owner: "web", shown: "web"},
		"reader":   {kind: redlock.HolderReader, owner: "web", shown: "shared"},
		"finished": {kind: redlock.HolderExclusive, owner: "web", shown: "web (minimum hold)", finished: true},
		"revoked":  {kind: redlock.HolderExclusive, owner: "web", shown: "web (revoked)", revoked: true},
		"foreign":  {kind: redlock.HolderForeign, owner: "", shown: "unknown", irrevocable: true},
	}
	for name, want := range tests {
		t.Run(name, func(t *testing.T) {
			slot := statusOf(t, client, name).Slots[0]

			h := slot.Holders[0]
			assert.Equal(t, want.kind, h.Kind)
			assert.Equal(t, want.owner, h.Owner)
			assert.Equal(t, want.shown, slot.Holder)
			assert.Equal(t, want.shown, slot.Masters[4].Holder)
			assert.Equal(t, want.finished, h.Finished)
			assert.Equal(t, want.revoked, h.Revoked)
			assert.Equal(t, !want.irrevocable, h.Revocable())
			if want.kind == redlock.HolderExclusive {
				assert.Equal(t, want.shown, keyspace.OwnerOf(m.get(name)[4]))
			}
		})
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
	mustRelease(t, slots[3]) // slots 1 and 2 are still held

	status := statusOf(t, client, "lock")

	assert.Equal(t, redlock.StateHeld, status.State)
	assert.Len(t, status.Slots, 4)
	assert.Len(t, status.Holders, 2)
	for i, h := range status.Holders {
		assert.Equal(t, i+1, h.Slot)
		assert.Equal(t, slots[i+1].Token(), h.Token)
	}

	// With WithSlots(1), Status reads only slot 0. That slot is free, as the TryAcquire confirms.
	assert.Equal(t, redlock.StateFree, statusOf(t, client, "lock", redlock.WithSlots(1)).State, "the state of slot 0")
	assert.Zero(t, mustTryAcquire(t, t.Context(), client, "lock").Slot(), "the slot of an ordinary caller")
}

// A reader holds the lock while writers wait. GateClosed means that the writers have priority, so new readers must
// wait too.
func TestStatusCountsWaitingClientsAndShowsWriterPriority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t)
		mustAcquire(t, locks.Client, "lock", redlock.WithShared())
		assert.False(t, statusOf(t, locks.Client, "lock").Slots[0].GateClosed, "GateClosed without a writer")

		// Two clients wait, with three callers each.
		for range 2 {
			writer := locks.NewClient()
			for range 3 {
				go writer.Acquire(t.Context(), "lock")
			}
		}
		time.Sleep(time.Second)
		locks.Stop(0, 4) // the other three masters must be enough

		status := statusOf(t, locks.Client, "lock")

		assert.Equal(t, 2, status.Waiters)
		assert.True(t, status.Slots[0].GateClosed)
		mustFailToAcquire(t, locks.NewClient(redlock.WithShared()), "lock", redlock.ErrHeld)
	})
}

func TestStatusWaitsOneMasterTimeoutForASilentMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t)
		m.delays = []time.Duration{0, 0, 0, 0, clock.Forever}

		took, err := m.measure(t, 100*time.Millisecond, func() error {
			return errorOf(client.Status(t.Context(), "lock", redlock.WithMasterTimeout(2*time.Second)))
		})

		require.NoError(t, err)
		assert.Equal(t, 2*time.Second, took, "the wait")
	})
}

func TestStatusReportsOtherData(t *testing.T) {
	c := startMasters(t, 1)
	client := c.client()

	// A list under the lock's name appears as a holder that cannot be revoked.
	c.run("RPUSH list theirs")
	c.run("EXPIRE list 3600")
	h := onlyHolder(t, client, "list")
	assert.Equal(t, redlock.HolderOtherType, h.Kind)
	assert.False(t, h.Revocable())

	// A token counter that is not a number makes the only master unusable for that lock.
	c.set("{lock}:fence", "text")
	_, err := client.Status(bounded(t), "lock")
	requireOnlyError(t, err, redlock.ErrNoQuorum)
}

func TestStatusOmitsAReaderWhoseLeaseHasExpired(t *testing.T) {
	m, client := clientInMemory(t, redlock.WithShared())
	mustAcquire(t, client, "lock")
	mustAcquire(t, client, "lock", redlock.WithTTL(time.Second))
	assert.Len(t, statusOf(t, client, "lock", redlock.WithSlots(2)).Holders, 2, "readers")

	m.clock.Advance(2 * time.Second)
	assert.Equal(t, redlock.DefaultTTL-2*time.Second, onlyHolder(t, client, "lock").Left)
}

func TestStatusShowsAReservationUntilTheWaiterTakesTheLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t)
		l := mustAcquire(t, locks.Client, "lock")
		// The waiter sleeps before each round, so that Status runs between the release and the waiter's next
		// attempt.
		slow := &redlock.Trace{RoundStarted: func(redlock.Op, string) { time.Sleep(time.Millisecond) }}
		acquired := acquireAsync(t.Context(), locks.NewClient().Acquire, "lock", redlock.WithTrace(slow))
		time.Sleep(time.Second)

		mustRelease(t, l)
		status := statusOf(t, locks.Client, "lock")

		assert.Equal(t, redlock.StateReserved, status.State)
		assert.Empty(t, status.Holders)
		awaitGrant(t, acquired)
	})
}

// statusOf returns a lock's status, and requires that Status succeeds.
func statusOf(t *testing.T, client *redlock.Client, name string, opts ...redlock.Option) redlock.Status {
	t.Helper()
	status, err := client.Status(t.Context(), name, opts...)
	require.NoError(t, err)
	return status
}

// onlyHolder returns a lock's holder, and requires that there is exactly one.
func onlyHolder(t *testing.T, client *redlock.Client, name string) redlock.Holder {
	t.Helper()
	status, err := client.Status(bounded(t), name)
	require.NoError(t, err, "slots: %v", status.Slots)
	require.Len(t, status.Holders, 1, "slots: %v", status.Slots)
	return status.Holders[0]
}

// A release or a revocation may have reached only some masters.
func TestStatusTakesAHoldersStateFromAnyOfItsMasters(t *testing.T) {
	for master := range 5 {
		m, client := clientInMemory(t)
		for name, suffix := range map[string]string{"finished": transport.KeptSuffix, "revoked": transport.RevokedSuffix} {
			m.putOnAll(name, goneHolder)
			m.put(name, goneHolder+suffix, master)
		}

		assert.True(t, onlyHolder(t, client, "finished").Finished, "finished on master %d", master)
		assert.True(t, onlyHolder(t, client, "revoked").Revoked, "revoked on master %d", master)
	}
}
