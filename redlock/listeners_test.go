package redlock_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestListenerChangesNoHandover(t *testing.T) {
	for _, pattern := range []string{"*", "quorumlock:*", "*:free", ""} {
		t.Run(pattern, func(t *testing.T) {
			c, ctx := startMasters(t, 1), bounded(t)
			listener := c.direct[0].Subscribe(ctx, "quorumlock:live")
			defer listener.Close()
			if pattern == "" {
				must(t, listener.Subscribe(ctx, transport.ReleaseChannel("lock")))
			} else {
				must(t, listener.PSubscribe(ctx, pattern))
			}
			for range 2 {
				must(t, second(listener.Receive(ctx)))
			}
			dead, live := transport.ReservingTicket(1, long, "quorumlock:dead"), transport.ReservingTicket(2, long, "quorumlock:live")
			c.set("lock", "ours")
			c.set(transport.WaitersKey("lock"), dead+" "+live+" ")
			must(t, ask(t, c, transport.Request{Op: transport.OpRelease, Name: "lock", Value: "ours", Wake: true, Announce: true, Yield: pattern != ""}).Err)
			mustEqual(t, "the key", c.get("lock")[0], transport.ReservedPrefix+live)
		})
	}
}

func TestDocumentedRightsLeaveNothingInTheACLLog(t *testing.T) {
	c := startServers(t, 1)
	_, rules, _ := strings.Cut(readFile(t, "../docs/operate/masters.md"), "ACL SETUSER locks")
	rules, _, _ = strings.Cut(rules, "\n\n")
	c.run("ACL SETUSER locks" + strings.NewReplacer("'", "", "\\\n", "").Replace(rules))
	holder, waiter := c.connectAs("locks:PASSWORD"), c.connectAs("locks:PASSWORD")
	l := take(t, holder, "order:1")
	next := acquiring(bounded(t), waiter.Acquire, "order:1")
	c.awaitWaiters("order:1", 1)
	drop(t, l)
	drop(t, granted(t, next))
	entries, err := c.direct[0].Do(bounded(t), "ACL", "LOG").Slice()
	must(t, err)
	mustEqual(t, "the log", fmt.Sprint(entries), "[]")
}

// However short the lease, and so the time between two looks, the writes depend on the time alone.
func TestLookOfAListedWaiterWritesNothing(t *testing.T) {
	testenv.RedisServer(t)
	const waiters = 1200
	for name, holders := range map[string]struct {
		option redlock.Option
		slots  int16
	}{"ordinary": {redlock.WithSlots(1), 0}, "slots": {redlock.WithSlots(2), 2}, "readers": {redlock.WithShared(), 0}} {
		t.Run(name, func(t *testing.T) {
			c := start(t, masters.Process, 1, masters.AOFAlways)
			for range max(holders.slots, 1) {
				take(t, c.client(), "lock", holders.option)
			}
			var tickets []string
			for i := range waiters {
				tickets = append(tickets, transport.ReservingTicket(int64(i), time.Second, fmt.Sprintf("quorumlock:%016x", i)))
			}
			must(t, c.direct[0].Set(bounded(t), transport.WaitersKey("lock"), strings.Join(tickets, " ")+" ", time.Minute).Err())
			size := func() int {
				n, err := strconv.Atoi(c.direct[0].InfoMap(bounded(t), "persistence").Item("Persistence", "aof_current_size"))
				must(t, err)
				return n
			}
			master := transport.NewMasters([]transport.Master{transport.NewRedis(c.clients()[0], 1)}, clock.System())
			before, began := size(), time.Now()
			for i := 0; i < waiters; i += 10 {
				r := transport.WaitRequest(transport.Kind{Slots: holders.slots}, "lock", tickets[i])
				r.Timeout, r.AnySlot = long, holders.slots > 0
				must(t, master.Ask(bounded(t), 0, r).Err)
			}
			if written, took := size()-before, time.Since(began); float64(written) > 600*(1+took.Seconds()) {
				t.Errorf("%d bytes in %v", written, took)
			}
		})
	}
}
