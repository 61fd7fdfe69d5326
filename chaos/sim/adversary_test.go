//go:build !race

package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
	"github.com/quorumlock/quorumlock/redlock/transport/memory"
)

// An adversary runs real clients under all faults that docs/tokens.md allows. Masters lose keys at any time. Requests arrive late, twice,
// out of order or never, and replies are lost. The time of the kernel only orders the events: no client or master sees it.
type adversary struct {
	*kernel
	*rand.Rand
	tokenCheck
	flaw flaw
	kind transport.Kind // with Shared, most attempts are those of readers

	// The percentages of faults. They differ among schedules, since some violations need many of one kind and none of another (Groce and
	// others, "Swarm testing", 2012).
	keyLosses, repeats, timeouts int
}

const contested = "lock" // the name of the only lock

// runAdversary runs the schedule of a seed. It counts the important states in reached.
func runAdversary(k *kernel, seed int, kind transport.Kind, f flaw, reached map[string]int) *adversary {
	k.reset()
	a := &adversary{kernel: k, Rand: rand.New(rand.NewPCG(uint64(seed), 7)), kind: kind, flaw: f, tokenCheck: tokenCheck{reached: reached}}
	a.keyLosses, a.repeats, a.timeouts = a.oneOf(50, 90, 100), a.oneOf(0, 30, 60), a.oneOf(0, 0, 15)
	stores := make([]memory.Store, a.oneOf(3, 3, 3, 5))
	for i := range stores {
		setCounter(&stores[i], a.Int64N(3))
		a.logf("the counter of master %d is %d", i, counterOf(&stores[i]))
	}
	working := a.oneOf(2, 3)
	for number := range working {
		c := &frozenClient{hostClock: hostClock{kernel: k, host: new(host), rate: 1}, adversary: a, attempts: map[string]*attempt{}}
		k.spawn(c.host, 0, func() {
			c.work(number, stores)
			working--
		})
	}
	k.run(time.Minute, func() bool { return working == 0 || a.violation != "" })
	return a
}

func (a *adversary) oneOf(values ...int) int { return values[a.IntN(len(values))] }
func (a *adversary) chance(percent int) bool { return a.IntN(100) < percent }

// delay returns times of several magnitudes, so that whole attempts can overtake one message.
func (a *adversary) delay() time.Duration {
	return time.Duration(1+a.IntN(a.oneOf(10, 10, 100, 1000))) * time.Microsecond
}

func (a *adversary) later(do func()) { a.after(a.delay(), nil, do) }

// A frozenClient has a clock on which no time passes. So it considers its leases valid forever, however early the masters lose the keys.
type frozenClient struct {
	hostClock
	adversary *adversary
	shown     int // by its wall clock, in microseconds
	last      *attempt
	attempts  map[string]*attempt // by value
}

// work acquires the lock a few times, even if the client still has it.
func (c *frozenClient) work(number int, stores []memory.Store) {
	a, ctx := c.adversary, context.Background()
	var links []transport.Master
	for i := range stores {
		links = append(links, hostileLink{a, c, i, &stores[i]})
	}
	client, err := redlock.NewOver(links, redlock.WithClock(c), redlock.WithRandom(c), redlock.WithOwner("client"))
	if err != nil {
		panic(err) // the options are the same each time
	}
	for i := range a.oneOf(1, 2, 3) {
		c.Sleep(ctx, 1)
		c.shown = a.oneOf(1, 1, 1, 1, 2, 2, 3, 9) // mostly equal, since only equal proposals could lead to equal tokens
		c.last = a.begin(fmt.Sprintf("%d%c", number+1, 'a'+i))
		option := redlock.WithSlots(max(int(a.kind.Slots), 1))
		if c.last.reader = a.kind.Shared && a.chance(60); c.last.reader {
			option = redlock.WithShared()
			c.last.name += " (reader)"
		}
		lock, err := client.TryAcquire(ctx, contested, option)
		if err != nil {
			if !errors.As(err, new(*redlock.QuorumError)) {
				a.fail("error: %s: %v", c.last.name, err)
			}
			continue
		}
		c.last.slot = lock.Slot()
		a.grant(c.last, lock.Token())
		for a.chance(30) {
			c.shown++ // or there would be nothing to extend
			lock.Extend(ctx)
		}
		if a.chance(50) {
			lock.Release(ctx)
		}
	}
}

func (c *frozenClient) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(c.adversary.Uint32())
	}
	return len(p), nil
}

func (c *frozenClient) Now() clock.Reading {
	return clock.Reading{Wall: time.UnixMicro(int64(c.shown))}
}

// Sleep lasts as long as the adversary chooses.
func (c *frozenClient) Sleep(ctx context.Context, d time.Duration) error {
	if 0 < d && d < clock.Forever {
		d = c.adversary.delay()
	}
	return c.hostClock.Sleep(ctx, d)
}

// SleepFor waits for replies. The link says when it is too late for them.
func (c *frozenClient) SleepFor(s *clock.Signal, ctx context.Context, _ time.Duration) {
	c.hostClock.SleepFor(s, ctx, clock.Forever)
}

// AfterFunc runs only the functions that are due at once.
func (c *frozenClient) AfterFunc(d time.Duration, f func()) (stop func() bool) {
	if d > 0 {
		return func() bool { return true }
	}
	return c.hostClock.AfterFunc(c.adversary.delay(), f)
}

// A hostileLink is a master, as one client reaches it.
type hostileLink struct {
	*adversary
	client *frozenClient
	master int
	store  *memory.Store
}

func (l hostileLink) Name() string { return strconv.Itoa(l.master) }

func (l hostileLink) Serve(q transport.Queue) {
	batch, _ := q.Take()
	if l.over || batch == nil {
		return
	}
	calls, settled := slices.Clone(batch), false
	for _, call := range calls {
		if l.client.attempts[call.Value] == nil {
			l.client.attempts[call.Value] = l.client.last
		}
	}
	settle := func(replies []transport.Reply) {
		if settled {
			return
		}
		settled = true
		for i, reply := range replies {
			batch[i].Reply = reply
			l.received(l.client.attempts[calls[i].Value], l.master, batch[i])
		}
		q.Settle()
		l.Serve(q)
	}
	deliver := func() {
		var replies []transport.Reply
		for _, call := range calls {
			replies = append(replies, l.execute(call.Request))
		}
		l.later(func() { settle(replies) })
	}
	if l.chance(l.timeouts) {
		l.later(func() { settle(slices.Repeat([]transport.Reply{{Err: os.ErrDeadlineExceeded}}, len(calls))) })
		if l.chance(30) {
			return // the request is lost
		}
	}
	l.later(deliver)
	if l.chance(l.repeats) {
		l.later(deliver)
	}
}

// execute runs a request on the master. If it sets the key, the master may lose that later. The counter stays.
func (l hostileLink) execute(r *transport.Request) transport.Reply {
	at, before, free := l.client.attempts[r.Value], counterOf(l.store), holderOf(l.store) == ""
	reply := l.flaw.run(l.store, r)
	l.logf("master %d runs %v %d of %s: %v, the counter is %d", l.master, r.Op, r.Token, at.name, reply.Status, counterOf(l.store))
	if counterOf(l.store) < before && l.flaw == sound {
		l.fail("fall: the counter of master %d was %d", l.master, before)
	}
	if r.Op == transport.OpConfirm && reply.Status == transport.Done {
		at.confirmed[l.master] = true
	}
	if r.Kind != (transport.Kind{}) {
		l.loseAnyKey()
	} else if free && l.chance(l.keyLosses) {
		l.later(func() {
			if holderOf(l.store) == r.Value {
				l.logf("master %d loses the key of %s", l.master, at.name)
				at.lostKey = at.lostKey || !at.confirmed[l.master]
				setHolder(l.store, "")
			}
		})
	}
	return reply
}

// loseAnyKey may later delete a slot or a list of readers, whichever clients have it then.
func (l hostileLink) loseAnyKey() {
	if !l.chance(l.keyLosses / 2) {
		return
	}
	key := transport.SlotKey(contested, l.IntN(max(int(l.kind.Slots), 1)))
	l.later(func() {
		l.logf("master %d loses the key %s", l.master, key)
		l.store.Do(frozen, "DEL", key)
	})
}

// A flaw is a part of the script that a master lacks.
type flaw string

const (
	sound        flaw = ""
	noOwnerGuard flaw = "confirm does not check that the key has the client's value"
	noCountGuard flaw = "confirm does not check whether the counter is above the token"
	noCounting   flaw = "acquire does not count: the counter only follows the proposals"
)

// run runs a request as the script would with the flaw.
func (f flaw) run(s *memory.Store, r *transport.Request) transport.Reply {
	holder, counter := holderOf(s), counterOf(s)
	switch {
	case f == noOwnerGuard && r.Op == transport.OpConfirm:
		setHolder(s, r.Value)
		defer setHolder(s, holder)
	case f == noCountGuard && r.Op == transport.OpConfirm && holder == r.Value:
		setCounter(s, min(counter, r.Token))
	}
	reply := s.Run(r, frozen)
	if f == noCounting && r.Op == transport.OpAcquire && holder == "" {
		reply.Token = max(counter, r.Token)
		setCounter(s, reply.Token)
	}
	return reply
}

var frozen = time.Unix(0, 0) // the time of the masters

func holderOf(s *memory.Store) string {
	value, _, _ := s.Get(contested, frozen)
	return value
}

func counterOf(s *memory.Store) redlock.Token {
	counter, _ := s.Counter(contested, frozen) // it is always a number
	return counter
}

func setHolder(s *memory.Store, value string) {
	if s.Do(frozen, "DEL", contested); value != "" {
		s.Do(frozen, "SET", contested, value)
	}
}

func setCounter(s *memory.Store, counter redlock.Token) {
	s.Do(frozen, "SET", transport.CounterKey(contested), strconv.FormatInt(counter, 10))
}
