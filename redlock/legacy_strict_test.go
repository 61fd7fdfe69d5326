package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// initialize calls Initialize with a new client. The functions run before its wait.
func (c *cluster) initialize(first bool, meanwhile ...func()) error {
	return c.client(redlock.WithStrict()).Initialize(bounded(c.t), redlock.Initialization{
		LongestTTL: redlock.MinTTL, First: first, Tell: func(string) {
			for _, f := range meanwhile {
				f()
			}
		}})
}

func startMarkedMasters(t *testing.T) *cluster {
	c := startMasters(t, 3)
	must(t, c.initialize(true))
	return c
}

func TestStrictModeGivesNoVoteToAFlushedMaster(t *testing.T) {
	c := startMarkedMasters(t)
	client := c.connect(redlock.WithStrict())
	l := mustAcquire(t, client, "held")
	c.awaitHeld("held")
	c.run("FLUSHALL", 0)
	acquireExtendRelease(t, client, "other")
	must(t, l.Extend(bounded(t)))
	health, err := client.Check(bounded(t))
	must(t, err)
	mustBe(t, errors.Join(health.Masters[0].Errors...), redlock.ErrUnmarked)
	//lint:ignore SA1019 The test is about the deprecated field.
	if health.Masters[0].Marker != "" || health.Masters[1].Marker == "" {
		t.Errorf("%+v", health)
	}
	c.run("FLUSHALL", 1)
	for _, err := range []error{
		c.initialize(false, func() { t.Error("Initialize waits without a majority") }),
		second(c.client(redlock.WithStrict()).TryAcquire(bounded(t), "held")),
		second(connect(t, c.urls(""), redlock.WithStrict())),
		l.Extend(bounded(t)),
	} {
		requireOnlyError(t, err, redlock.ErrNoQuorum)
		mustBe(t, err, redlock.ErrUnmarked)
	}
}

func TestStrictModeGivesNoVoteToACopiedMarker(t *testing.T) {
	c := startMarkedMasters(t)
	c.set(redlock.MarkerKey, c.get(redlock.MarkerKey)[0], 1)
	mustFind(t, second(connect(t, c.urls(""), redlock.WithStrict())), redlock.ErrUnfit, redlock.FindingCopiedMarker)
	c.run("FLUSHALL", 2)
	for _, err := range []error{c.initialize(false), c.initialize(true), second(c.client(redlock.WithStrict()).TryAcquire(bounded(t), "lock"))} {
		requireOnlyError(t, err, redlock.ErrNoQuorum)
		mustMention(t, err, "has another master's marker")
	}
}

func TestTokensIncreaseBeforeDuringAndAfterStrictMode(t *testing.T) {
	c := startServers(t, 3)
	section := criticalSection{last: time.Now().Add(24 * time.Hour).UnixMicro()} // so no clock helps
	enter := func(opts ...redlock.Option) {
		l := mustAcquire(t, c.client(append(opts, redlock.WithQuorum(3))...), "lock")
		section.enter(t, l)
		mustRelease(t, l)
	}
	c.set(transport.CounterKey("lock"), fmt.Sprint(section.last), 2)
	c.run("LPUSH garden:fence post")
	must(t, c.initialize(true))
	enter(redlock.WithStrict())
	for master := range 3 {
		c.run("FLUSHALL", master)
		must(t, c.initialize(false))
	}
	enter(redlock.WithStrict())
	enter()
	health, err := c.client().Check(bounded(t))
	if err != nil || !slices.Contains(codes(health.Masters[0].Findings), redlock.FindingNotStrict) {
		t.Errorf("%v: %+v", err, health)
	}
}

func TestInitializeMarksOnlyAfterAnUndisturbedWait(t *testing.T) {
	testenv.RedisServer(t)
	c := startMarkedMasters(t)
	before := c.get(redlock.MarkerKey)
	must(t, c.initialize(true, func() { t.Error("Initialize waits for marked masters") }))
	c.run("FLUSHALL", 0)
	watch := clock.NewVirtual(epoch)
	ctx, cancel := clock.WithTimeout(t.Context(), watch, time.Second)
	defer cancel()
	endsInTheWait := redlock.Initialization{LongestTTL: long, Tell: func(string) { watch.Advance(time.Second) }}
	requireOnlyError(t, c.client(redlock.WithStrict()).Initialize(ctx, endsInTheWait), context.DeadlineExceeded)
	closing := c.client(redlock.WithStrict())
	closesInTheWait := redlock.Initialization{LongestTTL: time.Hour, Tell: func(string) { must(t, closing.Close()) }}
	mustBe(t, closing.Initialize(bounded(t), closesInTheWait), redlock.ErrClosed)
	mustBe(t, c.initialize(false, func() { c.run("FLUSHALL", 0) }), redlock.ErrUnmarked)
	mustBe(t, c.initialize(false, func() { c.set(redlock.MarkerKey, "abc", 0) }), redlock.ErrUnmarked) // another call has begun later
	mustMention(t, c.initialize(true, func() { c.run("ACL SETUSER default -scan") }), "NOPERM")
	c.run("ACL SETUSER default +scan")
	for _, first := range []bool{false, true} {
		requireOnlyError(t, c.initialize(first, func() { c.run("ACL SETUSER default -eval", 1) }), redlock.ErrNoQuorum)
		c.run("ACL SETUSER default +eval")
	}
	if after := c.get(redlock.MarkerKey); !slices.Equal(after, []string{"abc", before[1], before[2]}) {
		t.Errorf("the markers %q have become %q", before, after)
	}
}

func TestInitializeRefusesBadInput(t *testing.T) {
	c := startMasters(t, 1)
	client, how := c.client(redlock.WithStrict()), redlock.Initialization{LongestTTL: redlock.MinTTL, First: true}
	var none context.Context
	requireOnlyError(t, client.Initialize(none, how), redlock.ErrInvalid)
	requireOnlyError(t, client.Initialize(bounded(t), redlock.Initialization{}), redlock.ErrInvalid)
	requireOnlyError(t, c.client().Initialize(bounded(t), how), redlock.ErrInvalid)
	must(t, client.Initialize(bounded(t), how))
	must(t, client.Close())
	mustBe(t, client.Initialize(bounded(t), how), redlock.ErrClosed)
}
