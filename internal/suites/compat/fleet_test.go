//go:build unix && outside

package compat

import (
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
)

// The scenarios are subtests of one test, because building all releases is slow.
func TestMixedFleet(t *testing.T) {
	masterstest.Need(t, masters.Process)
	old := buildReleases(t)
	current := buildVersion(t, "current", root)

	t.Run("keeps the rules", func(t *testing.T) {
		testUpgradeUnderFaults(t, startMasters(t, masters.AOFAlways), old, current)
	})
	for _, v := range old {
		t.Run(v.name+" wakes current", func(t *testing.T) { testReleaseWakesWaiter(t, v, current) })
		t.Run("current wakes "+v.name, func(t *testing.T) { testReleaseWakesWaiter(t, current, v) })
		t.Run(v.name+" waits for readers", func(t *testing.T) { testWriterWaitsForReaders(t, v) })
		t.Run("finds "+v.name+" on one master", func(t *testing.T) { testDetectsOtherMasterList(t, v) })
		t.Run("revokes "+v.name, func(t *testing.T) { testRevokeOldHolder(t, v) })
		if v.name == "0.1" {
			t.Run("current gets turns beside 0.1", func(t *testing.T) { testNoStarvation(t, current, v) })
			t.Run("0.1 gets turns beside current", func(t *testing.T) { testNoStarvation(t, v, current, current, current) })
		}
		if v.name == "0.3" { // the only release whose readers cannot skip
			t.Run("skips tokens beside 0.3", func(t *testing.T) { testTokenSkipWithOldReaders(t, v, current) })
		}
		if v.hasKinds {
			t.Run("shares slots with "+v.name, func(t *testing.T) { testHoldLockTogether(t, v, current, "-two-slots") })
			t.Run("reads with "+v.name, func(t *testing.T) { testHoldLockTogether(t, v, current, "-shared") })
			t.Run("revokes a slot of "+v.name, func(t *testing.T) { testRevokeOldHolder(t, v, "-two-slots") })
			t.Run("revokes a reader of "+v.name, func(t *testing.T) { testRevokeOldHolder(t, v, "-shared") })
			t.Run("waits in one list with "+v.name, func(t *testing.T) { testWaitersShareOneQueue(t, v, current, v, current) })
		}
		if v.hasOperator {
			t.Run(v.name+" revokes current", func(t *testing.T) { testRevokeByOldOperator(t, v, current) })
			t.Run(v.name+" revokes a reader of current", func(t *testing.T) { testRevokeByOldOperator(t, v, current, "-shared") })
			t.Run("waits for a shared entry of "+v.name, func(t *testing.T) { testWriterWaitsForSharedEntry(t, v, current) })
			t.Run(v.name+" waits for a shared entry", func(t *testing.T) { testWriterWaitsForSharedEntry(t, current, v) })
			t.Run("takes a file from "+v.name, func(t *testing.T) { testFileRefusesStaleHolder(t, v, current) })
			t.Run(v.name+" takes a file", func(t *testing.T) { testFileRefusesStaleHolder(t, current, v) })
		}
		if v.hasStrict {
			t.Run("keeps the rules in strict mode with "+v.name, func(t *testing.T) {
				testUpgradeInStrictMode(t, v, current)
			})
		}
	}
}

// testReleaseWakesWaiter checks that a release by one version wakes a waiter of another, which would otherwise
// sleep for an hour.
func testReleaseWakesWaiter(t *testing.T, from, to version) {
	all := startMasters(t, masters.NoPersistence)
	holder, waiter := from.start(t), to.start(t, "-retry=1h")
	first := holder.mustDo(t, "acquire")

	var second atomic.Int64
	go func() {
		token, _ := waiter.do("acquire")
		second.Store(token)
	}()
	for _, m := range all {
		testenv.Eventually(t, "the waiter subscribes", func() bool {
			return masterstest.Do(t, m.Client(), "PUBSUB", "CHANNELS") != ""
		})
	}
	// A waiter tries again after it has subscribed, and nothing shows when it has gone to sleep. If this
	// delay is too short, the test still passes.
	time.Sleep(200 * time.Millisecond)

	holder.mustDo(t, "release")

	testenv.Eventually(t, "the waiter gets a larger token", func() bool { return second.Load() > first })
}

// testDetectsOtherMasterList lets an earlier release use only the first master, so that it holds the lock
// beside today's client.
func testDetectsOtherMasterList(t *testing.T, old version) {
	startMasters(t, masters.NoPersistence)
	ctx, urls := testenv.Bounded(t), masterURLs()
	t.Setenv("REDLOCK_NODES", urls[0])
	holder := old.start(t)
	holder.mustDo(t, "acquire")

	var reported atomic.Bool
	trace := &redlock.Trace{OtherList: func(string, error) { reported.Store(true) }}
	locks := connect(t, urls, redlock.WithTrace(trace))
	_, err := locks.Acquire(ctx, "job")
	require.NoError(t, err)

	testenv.Eventually(t, "the second holder reports the first", func() bool {
		holder.mustDo(t, "extend")
		return reported.Load()
	})
}

// testWriterWaitsForReaders checks that a writer of an earlier release and today's readers exclude each other.
func testWriterWaitsForReaders(t *testing.T, old version) {
	startMasters(t, masters.NoPersistence)
	ctx := testenv.Bounded(t)
	readers := connect(t, masterURLs(), redlock.WithShared())
	l, err := readers.Acquire(ctx, "job")
	require.NoError(t, err)

	writer := old.start(t)
	_, err = writer.do("try")
	require.ErrorContains(t, err, "held")

	require.NoError(t, l.Release(ctx))
	writerToken := writer.mustDo(t, "acquire")
	assert.Greater(t, writerToken, l.Token())

	_, err = readers.TryAcquire(ctx, l.Name())
	require.ErrorIs(t, err, redlock.ErrHeld)
}

// testUpgradeInStrictMode checks that today's version honors the markers with which an earlier release has
// initialized the masters for strict mode.
func testUpgradeInStrictMode(t *testing.T, old, current version) {
	all := startMasters(t, masters.AOFAlways)
	old.start(t, "-strict").mustDo(t, "initialize")

	// With a floor that is ahead of the clocks, only the counters can keep tokens in order.
	const setFloor = `return redis.call('SET', KEYS[1], redis.call('GET', KEYS[1]):match('^%x+ ') .. ARGV[1])`
	for _, m := range all {
		masterstest.Do(t, m.Client(), "EVAL", setFloor, 1, "quorumlock:marker", time.Now().Add(time.Hour).UnixMicro())
	}

	testUpgradeUnderFaults(t, all, []version{old}, current, "-strict")

	// A majority of the masters loses its data while the lock is held.
	old.start(t, "-strict").mustDo(t, "acquire")
	for _, m := range all[:3] {
		masterstest.Do(t, m.Client(), "FLUSHALL")
	}

	_, err := current.start(t, "-strict").do("try")
	require.ErrorContains(t, err, "marker")
}

// testUpgradeUnderFaults runs all versions together with these flags, and then only today's version without them.
func testUpgradeUnderFaults(t *testing.T, all []*masters.Master, old []version, current version, flags ...string) {
	const ttl = "-ttl=500ms"
	flags = append(flags, ttl)
	versions := append(slices.Clone(old), current)

	var f fleet
	defer f.stop()
	for _, v := range versions {
		f.add(v.start(t, flags...))
	}
	f.awaitGrants(t)

	// A holder of each version crashes while a master is down.
	for i, v := range versions {
		master := all[i%len(all)]
		require.NoError(t, master.Kill(t.Context()))
		holder := v.start(t, flags...)
		testenv.Eventually(t, v.name+" holds the lock", func() bool { return f.hold(holder) == nil })
		holder.kill()
		require.NoError(t, master.Restart(t.Context()))
		f.awaitGrants(t)
	}

	f.stop()
	f.add(current.start(t, ttl))
	f.add(current.start(t, ttl))
	f.awaitGrants(t)
	f.stop()

	f.check(t)
}

// A fleet has clients that compete for one lock.
type fleet struct {
	clients []*client
	running sync.WaitGroup

	mu     sync.Mutex
	grants []grant
}

// A grant is a time during which a client considered its lock valid, by the clock of the test.
type grant struct {
	client      *client
	slot, token int64
	from, to    time.Time
}

// add makes c acquire and release the lock until it is killed.
func (f *fleet) add(c *client) {
	f.clients = append(f.clients, c)
	f.running.Go(func() {
		for f.hold(c) != io.EOF {
			c.do("release")                  // the faults may make it fail
			time.Sleep(5 * time.Millisecond) // other work, because 0.1 does not take turns
		}
	})
}

// stop kills all clients, but keeps their grants.
func (f *fleet) stop() {
	for _, c := range f.clients {
		c.kill()
	}
	f.running.Wait()
	f.clients = nil
}

// hold acquires and extends the lock. It records the grant if the lock is valid after that.
func (f *fleet) hold(c *client) error {
	token, err := c.do("acquire")
	if err != nil {
		return err
	}
	from := time.Now()
	if _, err := c.do("extend"); err != nil {
		return err
	}
	to := time.Now()
	if _, err := c.do("check"); err != nil {
		return err
	}
	slot, err := c.do("slot")
	if err != nil {
		return err
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	f.grants = append(f.grants, grant{client: c, slot: slot, token: token, from: from, to: to})
	return nil
}

// awaitGrants waits until every client has had the lock five more times.
func (f *fleet) awaitGrants(t *testing.T) {
	t.Helper()
	start := time.Now()
	for _, c := range f.clients {
		testenv.Eventually(t, c.name+" gets the lock", func() bool {
			f.mu.Lock()
			defer f.mu.Unlock()
			n := 0
			for _, g := range f.grants {
				if g.client == c && g.from.After(start) {
					n++
				}
			}
			return n >= 5
		})
	}
}

// check checks mutual exclusion and token order for each pair of grants. The fleet must be stopped.
func (f *fleet) check(t *testing.T) {
	slices.SortFunc(f.grants, func(a, b grant) int { return a.from.Compare(b.from) })
	for i, later := range f.grants {
		for _, earlier := range f.grants[:i] {
			shareReadLock := earlier.client.reads && later.client.reads && earlier.token == later.token
			switch {
			case earlier.slot != later.slot || shareReadLock: // these do not exclude each other
			case later.from.Before(earlier.to):
				require.Fail(t, "two holders", "%s and %s held the lock together, with the tokens %d and %d",
					earlier.client.name, later.client.name, earlier.token, later.token)
			case later.token <= earlier.token:
				require.Fail(t, "tokens out of order", "%s got token %d after %s got %d",
					later.client.name, later.token, earlier.client.name, earlier.token)
			}
		}
	}
	t.Logf("%d grants", len(f.grants))
}
