package redlock_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// multiHolderKinds has the options with which a lock admits two holders.
var multiHolderKinds = map[string]redlock.Option{"slots": redlock.WithSlots(2), "shared": redlock.WithShared()}

func withEachMultiHolderKind(t *testing.T, test func(*testing.T, *redlocktest.Locks, redlock.Option)) {
	for name, kind := range multiHolderKinds {
		t.Run(name, inBubble(func(t *testing.T) { test(t, redlocktest.New(t), kind) }))
	}
}

func tryWith(t *testing.T, client *redlock.Client, name string, opts ...redlock.Option) *redlock.Lock {
	t.Helper()
	l, err := client.TryAcquire(t.Context(), name, opts...)
	must(t, err)
	return l
}

func TestDoExtendsOnlyItsOwnOfSeveralLeases(t *testing.T) {
	withEachMultiHolderKind(t, func(t *testing.T, locks *redlocktest.Locks, kind redlock.Option) {
		other := tryWith(t, locks.Client, "a", kind)
		must(t, locks.Do(t.Context(), "a", func(ctx context.Context, _ *redlock.Lock) error {
			mustEqual(t, "holders", locks.Holders("a"), 2)
			time.Sleep(3 * redlock.DefaultTTL)
			mustEqual(t, "holders after three leases", locks.Holders("a"), 1)
			return ctx.Err()
		}, kind, redlock.WithAutoExtend(time.Hour)))
		mustBe(t, other.Err(), redlock.ErrExpired)
		mustEqual(t, "held", locks.Held("a"), false)
	})
}

func TestAcquireAllAdmitsSeveralHolders(t *testing.T) {
	withEachMultiHolderKind(t, func(t *testing.T, locks *redlocktest.Locks, kind redlock.Option) {
		first, err := locks.AcquireAll(t.Context(), []string{"a", "b"}, kind)
		must(t, err)
		must(t, second(locks.AcquireAll(t.Context(), []string{"b", "a"}, kind)))
		mustEqual(t, "holders", locks.Holders("a")+locks.Holders("b"), 4)
		must(t, first.Release(t.Context()))
		mustEqual(t, "holders after a release", locks.Holders("a")+locks.Holders("b"), 2)
	})
}

func TestReentryNeedsTheSameKind(t *testing.T) {
	withEachMultiHolderKind(t, func(t *testing.T, locks *redlocktest.Locks, kind redlock.Option) {
		outer := tryWith(t, locks.Client, "a", kind)
		inner, err := locks.Acquire(outer.Context(), "a", kind, redlock.WithReentrant())
		must(t, err)
		mustEqual(t, "slot", inner.Slot(), outer.Slot())
		mustEqual(t, "token", inner.Token(), outer.Token())
		must(t, inner.Release(t.Context()))
		for _, opts := range [][]redlock.Option{nil, {kind}, {redlock.WithReentrant()}, {redlock.WithReentrant(), redlock.WithSlots(3)}} {
			mustBe(t, second(locks.Acquire(outer.Context(), "a", opts...)), redlock.ErrInvalid)
		}
		mustEqual(t, "holders", locks.Holders("a"), 1)
	})
}

func TestMinHoldKeepsEachSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t, redlock.WithSlots(2), redlock.WithMinHold(time.Minute))
		for range 2 {
			must(t, mustTryAcquire(t, t.Context(), locks.Client, "a").Release(t.Context()))
			must(t, mustTryAcquire(t, t.Context(), locks.Client, "a").Release(t.Context()))
			time.Sleep(59 * time.Second)
			requireOnlyError(t, second(locks.TryAcquire(t.Context(), "a")), redlock.ErrHeld)
			time.Sleep(3 * time.Second)
		}
	})
}

func TestLeadElectsOneLeaderForEachSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks, terms := redlocktest.New(t, redlock.WithSlots(2)), make(chan int, 10)
		for range 3 {
			go locks.NewClient().Lead(t.Context(), "a", func(ctx context.Context, l *redlock.Lock) error {
				terms <- l.Slot()
				<-ctx.Done()
				return nil
			})
		}
		for range 2 {
			time.Sleep(time.Minute)
			if len(terms) != 2 || <-terms+<-terms != 1 {
				t.Fatal("want one new term in each slot")
			}
			locks.Expire("a")
		}
	})
}

func TestCallsRefuseWhatSeveralHoldersCannotHave(t *testing.T) {
	locks, ctx, shared := redlocktest.New(t), t.Context(), redlock.WithShared()
	locks.Stop() // a request would end with another error
	for _, opts := range [][]redlock.Option{
		{redlock.WithSlots(0)}, {redlock.WithSlots(-1)}, {redlock.WithSlots(redlock.MaxSlots + 1)},
		{shared, redlock.WithSlots(2)}, {shared, redlock.WithMinHold(time.Second)},
	} {
		requireOnlyError(t, second(locks.TryAcquire(ctx, "a", opts...)), redlock.ErrInvalid)
	}
	requireOnlyError(t, locks.Lead(ctx, "a", func(context.Context, *redlock.Lock) error { return nil }, shared), redlock.ErrInvalid)
	for _, kind := range multiHolderKinds {
		requireOnlyError(t, second(locks.Names(kind).Lock(ctx, "a")), redlock.ErrInvalid)
		mustMention(t, second(redlock.New(startMasters(t, 1).clients(), kind, redlock.WithStrict())), "strict mode does not support slots")
	}
}

func TestAcquireNeedsOneRoundBesideAnotherHolder(t *testing.T) {
	withEachMultiHolderKind(t, func(t *testing.T, locks *redlocktest.Locks, kind redlock.Option) {
		for range 2 {
			answers := 0
			tryWith(t, locks.NewClient(), "a", kind, redlock.WithTrace(&redlock.Trace{
				MasterAnswered: func(redlock.Op, string, int, time.Duration, error) { answers++ },
			}))
			if answers < 3 || answers > redlocktest.Masters { // two rounds need six
				t.Errorf("%d answers", answers)
			}
			time.Sleep(3 * time.Second)
		}
	})
}

func TestAcquireAdmitsSeveralHoldersOnEachServer(t *testing.T) {
	use := func(t *testing.T, c *cluster, user string) {
		a, b := c.connectAs(user), c.connectAs(user)
		handOverSlot(t, c, a, b)
		readThenWrite(t, c, a, b)
	}
	t.Run("embedded", func(t *testing.T) { use(t, start(t, embedded.Kind, 3, masters.NoPersistence), "") })
	for name, rules := range map[string]string{"documented rights": "", "without MGET and PTTL": " -mget -pttl"} {
		t.Run(name, func(t *testing.T) {
			c := startServers(t, 3)
			c.run("ACL SETUSER locks reset resetchannels on >secret ~order:* ~{order:* ~quorumlock:check:fence &quorumlock:*" + rights(t) + rules)
			use(t, c, "locks:secret")
		})
	}
}

func handOverSlot(t *testing.T, c *cluster, a, b *redlock.Client) {
	const name = "order:slots"
	slots := redlock.WithSlots(2)
	one, two := mustAcquire(t, a, name, slots), mustAcquire(t, a, name, slots)
	mustEqual(t, "the sum of the slots", one.Slot()+two.Slot(), 1)
	requireOnlyError(t, second(b.TryAcquire(bounded(t), name, slots)), redlock.ErrHeld)
	mustFailToAcquire(t, b, name, redlock.ErrHeld)
	waiter := acquireAsync(bounded(t), b.Acquire, name, slots)
	c.awaitHeld(transport.WaitersKey(name))
	must(t, two.Extend(bounded(t)))
	mustRelease(t, two)
	next := awaitGrant(t, waiter)
	mustEqual(t, "slot", next.Slot(), two.Slot())
	mustEqual(t, "the token is larger", next.Token() > two.Token(), true)
	mustRelease(t, one)
	mustRelease(t, next)
	mustRelease(t, mustAcquire(t, a, name, redlock.WithSlots(redlock.MaxSlots)))
}

func readThenWrite(t *testing.T, c *cluster, a, b *redlock.Client) {
	const name = "order:shared"
	shared := redlock.WithShared()
	one, two := mustAcquire(t, a, name, shared), mustAcquire(t, a, name, shared)
	mustEqual(t, "token", two.Token(), one.Token())
	must(t, one.Extend(bounded(t)))
	mustRelease(t, one)
	mustFailToAcquire(t, b, name, redlock.ErrHeld)
	waiter := acquireAsync(bounded(t), b.Acquire, name)
	c.awaitHeld(transport.WaitersKey(name))
	mustRelease(t, two)
	writer := awaitGrant(t, waiter)
	requireOnlyError(t, second(a.TryAcquire(bounded(t), name, shared)), redlock.ErrHeld)
	waiter = acquireAsync(bounded(t), a.Acquire, name, shared)
	mustRelease(t, writer)
	reader := awaitGrant(t, waiter)
	mustEqual(t, "the tokens rise", one.Token() < writer.Token() && writer.Token() < reader.Token(), true)
	mustRelease(t, reader)
}

func TestExtendAndReleaseOfSeveralHoldersNeedNoFreeMemory(t *testing.T) {
	c := startServers(t, 1)
	for name, kind := range multiHolderKinds {
		client := c.client(kind)
		held := []*redlock.Lock{mustAcquire(t, client, name), mustAcquire(t, client, name)}
		c.run("CONFIG SET maxmemory 1")
		mustFailToAcquire(t, client, "another", redlock.ErrNoQuorum)
		for _, l := range held {
			must(t, l.Extend(bounded(t)))
			mustRelease(t, l)
		}
		c.run("CONFIG SET maxmemory 0")
		mustEqual(t, "keys", c.held(name)+c.held(transport.SlotKey(name, 1)), 0)
	}
}

func TestSkipNeedsNoFreeMemory(t *testing.T) {
	c := startServers(t, 3)
	const oldToken = 1000
	c.set("a", transport.Readers{Token: oldToken, Gate: time.UnixMilli(0)}.String())
	c.setCounters("a", oldToken, oldToken, oldToken)
	l := mustAcquire(t, c.client(redlock.WithShared()), "a")
	allOpen := func() bool {
		must(t, l.Extend(bounded(t)))
		return !slices.ContainsFunc(c.get("a"), func(list string) bool { return !strings.Contains(list, "\n+") })
	}
	eventually(t, "all masters have the reader", allOpen)
	c.run("CONFIG SET maxmemory 1", 1, 2)
	c.run("FLUSHALL", 0)
	eventually(t, "the empty master is open again", allOpen)
}

func TestGuardRefusesALateWriterAfterAReader(t *testing.T) {
	c, ctx := startMasters(t, 1), bounded(t)
	value := fence.NewRedis(c.direct[0], "value")
	writer := mustAcquire(t, c.client(), "a")
	must(t, value.Set(ctx, writer.Token(), "early"))
	c.run("DEL a") // the lease ends while the writer is paused
	client := c.client(redlock.WithShared())
	for _, reader := range slices.Backward([]*redlock.Lock{mustAcquire(t, client, "a"), mustAcquire(t, client, "a")}) {
		text, _, err := value.Get(ctx, reader.Token())
		must(t, err)
		mustEqual(t, "value", text, "early")
		mustBe(t, value.Set(ctx, writer.Token(), "late"), fence.ErrStale)
	}
}
