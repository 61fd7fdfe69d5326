package redlock_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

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
	one, two := take(t, a, name, slots), take(t, a, name, slots)
	mustEqual(t, "the sum of the slots", one.Slot()+two.Slot(), 1)
	mustBeOnly(t, second(b.TryAcquire(bounded(t), name, slots)), redlock.ErrHeld)
	mustFail(t, b, name, redlock.ErrHeld)
	waiter := acquiring(bounded(t), b.Acquire, name, slots)
	c.awaitHeld(transport.WaitersKey(name))
	must(t, two.Extend(bounded(t)))
	drop(t, two)
	next := granted(t, waiter)
	mustEqual(t, "slot", next.Slot(), two.Slot())
	mustEqual(t, "the token is larger", next.Token() > two.Token(), true)
	drop(t, one)
	drop(t, next)
	drop(t, take(t, a, name, redlock.WithSlots(redlock.MaxSlots)))
}

func readThenWrite(t *testing.T, c *cluster, a, b *redlock.Client) {
	const name = "order:shared"
	shared := redlock.WithShared()
	one, two := take(t, a, name, shared), take(t, a, name, shared)
	mustEqual(t, "token", two.Token(), one.Token())
	must(t, one.Extend(bounded(t)))
	drop(t, one)
	mustFail(t, b, name, redlock.ErrHeld)
	waiter := acquiring(bounded(t), b.Acquire, name)
	c.awaitHeld(transport.WaitersKey(name))
	drop(t, two)
	writer := granted(t, waiter)
	mustBeOnly(t, second(a.TryAcquire(bounded(t), name, shared)), redlock.ErrHeld)
	waiter = acquiring(bounded(t), a.Acquire, name, shared)
	drop(t, writer)
	reader := granted(t, waiter)
	mustEqual(t, "the tokens rise", one.Token() < writer.Token() && writer.Token() < reader.Token(), true)
	drop(t, reader)
}

func TestExtendAndReleaseOfSeveralHoldersNeedNoFreeMemory(t *testing.T) {
	c := startServers(t, 1)
	for name, kind := range severalHolders {
		client := c.client(kind)
		held := []*redlock.Lock{take(t, client, name), take(t, client, name)}
		c.run("CONFIG SET maxmemory 1")
		mustFail(t, client, "another", redlock.ErrNoQuorum)
		for _, l := range held {
			must(t, l.Extend(bounded(t)))
			drop(t, l)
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
	l := take(t, c.client(redlock.WithShared()), "a")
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
	writer := take(t, c.client(), "a")
	must(t, value.Set(ctx, writer.Token(), "early"))
	c.run("DEL a") // the lease ends while the writer is paused
	client := c.client(redlock.WithShared())
	for _, reader := range slices.Backward([]*redlock.Lock{take(t, client, "a"), take(t, client, "a")}) {
		text, _, err := value.Get(ctx, reader.Token())
		must(t, err)
		mustEqual(t, "value", text, "early")
		mustBe(t, value.Set(ctx, writer.Token(), "late"), fence.ErrStale)
	}
}
