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

// During a rolling upgrade, clients of an earlier release share their masters and locks with clients of
// the current version. The scenarios are subtests of one test, because building all releases is slow.
//
// Each client is a process that runs testdata/client.go, and takes commands such as "acquire", "try" (acquire
// without waiting) and "check" (fail unless the lock is valid). All use one lock on five masters.
func TestMixedFleet(t *testing.T) {
	masterstest.Need(t, masters.Process)
	earlier := buildReleases(t)
	current := buildVersion(t, "current", root)

	t.Run("all releases upgrade under faults", func(t *testing.T) {
		testUpgradeUnderFaults(t, startMasters(t, masters.AOFAlways), earlier, current)
	})
	for _, old := range earlier {
		t.Run(old.name, func(t *testing.T) { testRelease(t, old, current) })
	}
}

// testRelease runs each scenario that an earlier release has the features for.
func testRelease(t *testing.T, old, current version) {
	t.Run("old holder wakes new waiter", func(t *testing.T) { testReleaseWakesWaiter(t, old, current) })
	t.Run("new holder wakes old waiter", func(t *testing.T) { testReleaseWakesWaiter(t, current, old) })
	t.Run("old writer waits for new readers", func(t *testing.T) { testWriterWaitsForReaders(t, old) })
	t.Run("old holder on one master is detected", func(t *testing.T) { testDetectsOtherMasterList(t, old) })
	t.Run("old holder is revoked", func(t *testing.T) { testRevokeOldHolder(t, old) })

	if old.name == "0.1" { // its clients do not take turns
		t.Run("new waiter is not starved", func(t *testing.T) { testNoStarvation(t, current, old) })
		t.Run("old waiter is not starved", func(t *testing.T) {
			threeBusyClients := []version{current, current, current}
			testNoStarvation(t, old, threeBusyClients...)
		})
	}

	if old.name == "0.3" { // the only release whose readers cannot skip tokens
		t.Run("new reader skips tokens", func(t *testing.T) { testTokenSkipWithOldReaders(t, old, current) })
	}

	if old.hasKinds {
		t.Run("both hold a slot", func(t *testing.T) { testHoldLockTogether(t, old, current, "-two-slots") })
		t.Run("both hold a read lock", func(t *testing.T) { testHoldLockTogether(t, old, current, "-shared") })
		t.Run("old slot holder is revoked", func(t *testing.T) { testRevokeOldHolder(t, old, "-two-slots") })
		t.Run("old reader is revoked", func(t *testing.T) { testRevokeOldHolder(t, old, "-shared") })
		t.Run("both wait in one queue", func(t *testing.T) {
			waiters := []version{current, old, current}
			testWaitersShareOneQueue(t, old, waiters...)
		})
	}

	if old.hasOperator {
		t.Run("new holder is revoked", func(t *testing.T) { testRevokeByOldOperator(t, old, current) })
		t.Run("new reader is revoked", func(t *testing.T) { testRevokeByOldOperator(t, old, current, "-shared") })
		t.Run("old readers share an entry", func(t *testing.T) { testWriterWaitsForSharedEntry(t, old, current) })
		t.Run("new readers share an entry", func(t *testing.T) { testWriterWaitsForSharedEntry(t, current, old) })
		t.Run("file refuses stale old holder", func(t *testing.T) { testFileRefusesStaleHolder(t, old, current) })
		t.Run("file refuses stale new holder", func(t *testing.T) { testFileRefusesStaleHolder(t, current, old) })
	}

	if old.hasStrict {
		t.Run("upgrade in strict mode", func(t *testing.T) { testUpgradeInStrictMode(t, old, current) })
	}
}

// testReleaseWakesWaiter checks that a release by one version wakes a waiter of another, which would
// otherwise sleep for an hour.
func testReleaseWakesWaiter(t *testing.T, releasing, waiting version) {
	all := startMasters(t, masters.NoPersistence)
	holder, waiter := releasing.start(t), waiting.start(t, "-retry=1h")
	holderToken := holder.mustDo(t, "acquire")

	var waiterToken atomic.Int64
	go func() {
		token, _ := waiter.do("acquire")
		waiterToken.Store(token)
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

	testenv.Eventually(t, "the waiter gets a larger token", func() bool { return waiterToken.Load() > holderToken })
}

// testDetectsOtherMasterList misconfigures an old client with only the first master, so that it holds
// the lock at the same time as a current client. The current client must report that.
func testDetectsOtherMasterList(t *testing.T, old version) {
	startMasters(t, masters.NoPersistence)
	ctx, urls := testenv.Bounded(t), masterURLs()
	t.Setenv("REDLOCK_NODES", urls[0])
	holder := old.start(t)
	holder.mustDo(t, "acquire")

	// The current client wins the other four masters.
	var reported atomic.Bool
	trace := &redlock.Trace{OtherList: func(string, error) { reported.Store(true) }}
	locks := connect(t, urls, redlock.WithTrace(trace))
	_, err := locks.Acquire(ctx, lockName)
	require.NoError(t, err)

	testenv.Eventually(t, "the second holder reports the first", func() bool {
		holder.mustDo(t, "extend")
		return reported.Load()
	})
}

// testWriterWaitsForReaders checks that a writer of an earlier release and the current readers exclude
// each other.
func testWriterWaitsForReaders(t *testing.T, old version) {
	startMasters(t, masters.NoPersistence)
	ctx := testenv.Bounded(t)
	readers := connect(t, masterURLs(), redlock.WithShared())
	l, err := readers.Acquire(ctx, lockName)
	require.NoError(t, err)

	// The reader excludes the old writer.
	writer := old.start(t)
	_, err = writer.do("try")
	require.ErrorContains(t, err, "held")

	// Once the old writer has the lock, it excludes readers.
	require.NoError(t, l.Release(ctx))
	writerToken := writer.mustDo(t, "acquire")
	assert.Greater(t, writerToken, l.Token())

	_, err = readers.TryAcquire(ctx, l.Name())
	require.ErrorIs(t, err, redlock.ErrHeld)
}

// testUpgradeInStrictMode checks that the current version honors the markers with which an earlier
// release has initialized the masters for strict mode.
func testUpgradeInStrictMode(t *testing.T, old, current version) {
	all := startMasters(t, masters.AOFAlways)
	old.start(t, "-strict").mustDo(t, "initialize")

	// A marker ends with a lower bound for tokens. Move it ahead of the clocks, so that only the
	// counters can keep tokens in order.
	const setFloor = `return redis.call('SET', KEYS[1], redis.call('GET', KEYS[1]):match('^%x+ ') .. ARGV[1])`
	const numKeys = 1
	for _, m := range all {
		floor := time.Now().Add(time.Hour).UnixMicro()
		masterstest.Do(t, m.Client(), "EVAL", setFloor, numKeys, "quorumlock:marker", floor)
	}

	testUpgradeUnderFaults(t, all, []version{old}, current, "-strict")

	// A majority of the masters loses its data while the lock is held. The current client must notice that
	// their markers are gone, instead of becoming a second holder.
	old.start(t, "-strict").mustDo(t, "acquire")
	for _, m := range all[:masterCount/2+1] {
		masterstest.Do(t, m.Client(), "FLUSHALL")
	}

	_, err := current.start(t, "-strict").do("try")
	require.ErrorContains(t, err, "marker")
}

// testUpgradeUnderFaults checks mutual exclusion and token order during a rolling upgrade, in which
// holders and masters crash. The flags apply until the upgrade is complete.
func testUpgradeUnderFaults(t *testing.T, all []*masters.Master, old []version, current version, flags ...string) {
	const ttl = "-ttl=500ms" // short, because the test waits for each crashed holder's lease
	flags = append(flags, ttl)
	versions := append(slices.Clone(old), current)

	// All versions compete for the lock.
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
		testenv.Eventually(t, v.name+" holds the lock", func() bool { return f.acquireAndRecord(holder) == nil })
		holder.kill()
		require.NoError(t, master.Restart(t.Context()))
		f.awaitGrants(t)
	}

	// The upgrade is complete, and only the current version remains.
	f.stop()
	f.add(current.start(t, ttl))
	f.add(current.start(t, ttl))
	f.awaitGrants(t)
	f.stop()

	f.requireSafe(t)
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
		for f.acquireAndRecord(c) != io.EOF {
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

// acquireAndRecord acquires and extends the lock, and records the grant. The recorded interval starts after
// "acquire" and ends before a successful "check", so the client considered the lock valid throughout.
func (f *fleet) acquireAndRecord(c *client) error {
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

// grantsPerPhase is how often each client must get the lock before a test moves on.
const grantsPerPhase = 5

// awaitGrants waits until every client has had the lock another grantsPerPhase times.
func (f *fleet) awaitGrants(t *testing.T) {
	t.Helper()
	start := time.Now()
	for _, c := range f.clients {
		testenv.Eventually(t, c.name+" gets the lock", func() bool { return f.grantsSince(start, c) >= grantsPerPhase })
	}
}

// grantsSince returns how often c has acquired the lock since start.
func (f *fleet) grantsSince(start time.Time, c *client) (n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, g := range f.grants {
		if g.client == c && g.from.After(start) {
			n++
		}
	}
	return n
}

// requireSafe checks mutual exclusion and token order for each pair of grants. The fleet must be stopped.
func (f *fleet) requireSafe(t *testing.T) {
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
