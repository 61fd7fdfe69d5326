package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// In strict mode, a master votes only if it has a marker key. Initialize writes the markers, after
// waiting for all leases to expire. A master that loses its data therefore loses its vote too.

// The values of Initialization.First.
const (
	firstTime     = true  // all masters must reply, but none needs a marker
	afterDataLoss = false // a majority must still have its markers
)

// initialize calls Initialize with a new client. The beforeWait functions run before its wait.
func (c *cluster) initialize(first bool, beforeWait ...func()) error {
	return c.client(redlock.WithStrict()).Initialize(bounded(c.t), redlock.Initialization{
		LongestTTL: redlock.MinTTL,
		First:      first,
		Tell: func(string) {
			for _, f := range beforeWait {
				f()
			}
		},
	})
}

// startMarkedMasters returns three masters that are initialized for strict mode.
func startMarkedMasters(t *testing.T) *cluster {
	c := startMasters(t, 3)
	require.NoError(t, c.initialize(firstTime))
	return c
}

func TestStrictModeGivesNoVoteToAFlushedMaster(t *testing.T) {
	c := startMarkedMasters(t)
	client := c.connect(redlock.WithStrict())
	l := mustAcquire(t, client, "held")
	c.awaitHeld("held")

	// Two marked masters are still a quorum.
	c.run("FLUSHALL", 0)
	acquireExtendRelease(t, client, "other")
	require.NoError(t, l.Extend(bounded(t)))
	health, err := client.Check(bounded(t))
	require.NoError(t, err)
	require.ErrorIs(t, errors.Join(health.Masters[0].Errors...), redlock.ErrUnmarked)
	//lint:ignore SA1019 The test is about the deprecated field.
	flushed, intact := health.Masters[0].Marker, health.Masters[1].Marker
	assert.Empty(t, flushed, "the flushed master's marker in %+v", health)
	assert.NotEmpty(t, intact, "an intact master's marker in %+v", health)

	// One marked master is not.
	c.run("FLUSHALL", 1)
	errs := map[string]error{
		"Initialize": c.initialize(afterDataLoss, func() { assert.Fail(t, "must not wait without a majority") }),
		"TryAcquire": errorOf(c.client(redlock.WithStrict()).TryAcquire(bounded(t), "held")),
		"Connect":    errorOf(connect(t, c.urls(""), redlock.WithStrict())),
		"Extend":     l.Extend(bounded(t)),
	}
	for call, err := range errs {
		t.Run(call, func(t *testing.T) {
			requireOnlyError(t, err, redlock.ErrNoQuorum)
			require.ErrorIs(t, err, redlock.ErrUnmarked)
		})
	}
}

func TestStrictModeGivesNoVoteToACopiedMarker(t *testing.T) {
	c := startMarkedMasters(t)

	// Master 1 gets the marker of master 0.
	c.set(redlock.MarkerKey, c.get(redlock.MarkerKey)[0], 1)
	_, err := connect(t, c.urls(""), redlock.WithStrict())
	requireFinding(t, err, redlock.ErrUnfit, redlock.FindingCopiedMarker)

	// Without master 2, only the original and the copy are left, and both have lost their vote.
	c.run("FLUSHALL", 2)
	errs := map[string]error{
		"Initialize again": c.initialize(afterDataLoss),
		"first Initialize": c.initialize(firstTime),
		"TryAcquire":       errorOf(c.client(redlock.WithStrict()).TryAcquire(bounded(t), "lock")),
	}
	for call, err := range errs {
		t.Run(call, func(t *testing.T) {
			requireOnlyError(t, err, redlock.ErrNoQuorum)
			require.ErrorContains(t, err, "has another master's marker")
		})
	}
}

func TestTokensIncreaseBeforeDuringAndAfterStrictMode(t *testing.T) {
	c := startServers(t, 3)
	// The last token is a day ahead, so tokens that came from a clock would be too small.
	section := criticalSection{last: time.Now().Add(24 * time.Hour).UnixMicro()}
	assertNextTokenIsLarger := func(opts ...redlock.Option) {
		l := mustAcquire(t, c.client(append(opts, redlock.WithQuorum(3))...), "lock")
		section.enter(t, l)
		mustRelease(t, l)
	}
	c.set(transport.CounterKey("lock"), fmt.Sprint(section.last), 2) // only one master knows it
	c.run("LPUSH garden:fence post")                                 // foreign data that is named like a counter

	// Strict mode begins.
	require.NoError(t, c.initialize(firstTime))
	assertNextTokenIsLarger(redlock.WithStrict())

	// Each master loses its data in turn.
	for master := range 3 {
		c.run("FLUSHALL", master)
		require.NoError(t, c.initialize(afterDataLoss))
	}
	assertNextTokenIsLarger(redlock.WithStrict())

	// A client without strict mode follows.
	assertNextTokenIsLarger()
	health, err := c.client().Check(bounded(t))
	require.NoError(t, err)
	assert.Contains(t, findingCodes(health.Masters[0].Findings), redlock.FindingNotStrict, "health: %+v", health)
}

// Initialize writes an incomplete marker, calls Tell, waits, and then completes the marker. Each
// phase below uses Tell to disturb the wait, so master 0 must never get a complete marker.
func TestInitializeMarksOnlyAfterAnUndisturbedWait(t *testing.T) {
	testenv.RedisServer(t) // the ACL commands need a real server
	c := startMarkedMasters(t)
	before := c.get(redlock.MarkerKey)

	// There is nothing to wait for until a master loses its marker.
	err := c.initialize(firstTime, func() { assert.Fail(t, "Initialize must not wait for marked masters") })
	require.NoError(t, err)
	c.run("FLUSHALL", 0)

	// The context's deadline passes during the wait.
	virtual := clock.NewVirtual(epoch)
	ctx, cancel := clock.WithTimeout(t.Context(), virtual, time.Second)
	defer cancel()
	timesOutDuringWait := redlock.Initialization{LongestTTL: long, Tell: func(string) { virtual.Advance(time.Second) }}
	requireOnlyError(t, c.client(redlock.WithStrict()).Initialize(ctx, timesOutDuringWait), context.DeadlineExceeded)

	// The client is closed.
	closing := c.client(redlock.WithStrict())
	closesDuringWait := redlock.Initialization{
		LongestTTL: time.Hour,
		Tell:       func(string) { require.NoError(t, closing.Close()) },
	}
	require.ErrorIs(t, closing.Initialize(bounded(t), closesDuringWait), redlock.ErrClosed)

	// The master loses its data again.
	err = c.initialize(afterDataLoss, func() { c.run("FLUSHALL", 0) })
	require.ErrorIs(t, err, redlock.ErrUnmarked)

	// Another call of Initialize writes its own incomplete marker.
	const otherMarker = "abc"
	err = c.initialize(afterDataLoss, func() { c.set(redlock.MarkerKey, otherMarker, 0) })
	require.ErrorIs(t, err, redlock.ErrUnmarked)

	// The user loses the permission to scan for counters.
	err = c.initialize(firstTime, func() { c.run("ACL SETUSER default -scan") })
	require.ErrorContains(t, err, "NOPERM")
	c.run("ACL SETUSER default +scan")

	// One of the marked masters stops running scripts.
	for _, first := range []bool{afterDataLoss, firstTime} {
		err := c.initialize(first, func() { c.run("ACL SETUSER default -eval", 1) })
		requireOnlyError(t, err, redlock.ErrNoQuorum)
		c.run("ACL SETUSER default +eval")
	}

	assert.Equal(t, []string{otherMarker, before[1], before[2]}, c.get(redlock.MarkerKey), "no call has marked a master")
}

func TestInitializeRefusesBadInput(t *testing.T) {
	c := startMasters(t, 1)
	client := c.client(redlock.WithStrict())
	valid := redlock.Initialization{LongestTTL: redlock.MinTTL, First: true}
	var nilContext context.Context

	requireOnlyError(t, client.Initialize(nilContext, valid), redlock.ErrInvalid)
	requireOnlyError(t, client.Initialize(bounded(t), redlock.Initialization{}), redlock.ErrInvalid) // no LongestTTL
	requireOnlyError(t, c.client().Initialize(bounded(t), valid), redlock.ErrInvalid)                // not in strict mode
	require.NoError(t, client.Initialize(bounded(t), valid))

	require.NoError(t, client.Close())
	require.ErrorIs(t, client.Initialize(bounded(t), valid), redlock.ErrClosed)
}
