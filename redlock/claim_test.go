package redlock_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testenv/testnet"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A serverError is an error that a Redis server replies with.
type serverError string

func (e serverError) Error() string { return string(e) }
func (serverError) RedisError()     {}

var _ redis.Error = serverError("")

const wrongType = serverError("WRONGTYPE Operation against a key holding the wrong kind of value")

// releasesOn returns how many releases a master has got, of all locks or of one.
func (m *memoryMasters) releasesOn(master int, name string) (n int) {
	for _, r := range m.requests(transport.OpRelease) {
		if slices.Contains(r.Masters, master) && (name == "" || r.Name == name) {
			n++
		}
	}
	return n
}

func TestReleaseAsksASilentMasterForOneLockAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const locks = 100
		m := newMemoryMasters(5)
		m.fault = failOn(errRequestLost, 4)
		client := m.client(t)
		for i := range locks {
			mustRelease(t, mustAcquire(t, client, fmt.Sprint("lock ", i)))
		}
		began := m.clock.Now()
		m.passUntil(t, "the silent master is asked again", 10*time.Millisecond, func() bool { return m.releasesOn(4, "") >= locks+5 })
		if took := m.clock.Now().Since(began); took < 2*time.Second {
			t.Errorf("it was asked 5 more times in %v", took)
		}
		m.setFault(nil)
		before := m.releasesOn(4, "")
		m.passUntil(t, "all releases are repeated", 10*time.Millisecond, func() bool { return m.releasesOn(4, "") >= before+locks })
		if passed := m.clock.Now().Boot; passed > redlock.DefaultTTL {
			t.Errorf("they were repeated after %v", passed)
		}
	})
}

func TestReleaseIsRetriedForABoundedNumberOfLocks(t *testing.T) {
	const bound = 1024
	m := newMemoryMasters(3)
	m.fault = failOn(errRequestLost, 2)
	client := m.client(t)
	for i := range bound + 100 {
		mustRelease(t, mustAcquire(t, client, fmt.Sprint("lock ", i)))
	}
	eventually(t, "the client waits", func() bool { return m.clock.Waiters() > 0 })
	m.setFault(nil)
	before := len(m.requests(transport.OpRelease))
	m.clock.Advance(500 * time.Millisecond) // the master timeout
	m.awaitPauses(t, 1)
	mustEqual(t, "repeated releases", len(m.requests(transport.OpRelease))-before, bound)
}

// Each outage lets releases wait beyond the usual bound. They must not pile up for a master that stays away.
func TestReleaseRetriesAreBoundedOnceAQuorumHasConfirmed(t *testing.T) {
	const bound = 1024
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(3)
		m.fault = failOn(errRequestLost, 2)
		client := m.client(t, redlock.WithClock(clock.Runtime()), redlock.WithTTL(time.Hour))
		var locks []*redlock.Lock
		for i := range bound + 100 {
			locks = append(locks, mustAcquire(t, client, fmt.Sprint("lock ", i)))
		}
		m.setFault(failOn(errRequestLost, 1, 2))
		for _, l := range locks {
			mustBe(t, l.Release(t.Context()), redlock.ErrNoQuorum)
		}
		m.setFault(failOn(errRequestLost, 2))
		time.Sleep(10 * time.Second)
		repeated := map[string]bool{}
		m.setFault(func(master int, r request) error {
			if master == 2 && r.Op == transport.OpRelease {
				repeated[r.Name] = true
			}
			return nil
		})
		time.Sleep(10 * time.Second)
		must(t, client.Close())
		mustEqual(t, "the locks whose release is repeated", len(repeated), bound)
	})
}

func TestReleaseIsNotRetriedIfOnlyAnOperatorCanHelp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, refusal := range []serverError{
			wrongType,
			"NOPERM this user has no permissions to run the 'evalsha' command",
			"ERR The user executing the script can't run this command or subcommand script: 62, on @user_script:1.",
			"ERR Error running script (call to f_62): @user_script:43: WRONGTYPE Operation against a key",
		} {
			m := newMemoryMasters(5)
			m.fault = func(master int, r request) error {
				switch {
				case master != 4:
					return nil
				case r.Name == "refused":
					return refusal
				}
				return errRequestLost
			}
			client := m.client(t)
			mustRelease(t, mustAcquire(t, client, "refused"))
			mustRelease(t, mustAcquire(t, client, "lost"))
			m.passUntil(t, "the lost release is repeated", 10*time.Millisecond, func() bool { return m.releasesOn(4, "lost") > 3 })
			mustEqual(t, "releases after "+string(refusal), m.releasesOn(4, "refused"), 1)
		}
	})
}

func TestAcquireReturnsIfOnlyAnOperatorCanHelp(t *testing.T) {
	m := newMemoryMasters(5)
	m.fault = failOn(serverError("ERR ACL failure in script: no right"), 0, 1, 2)
	_, err := m.client(t).Acquire(bounded(t), "lock") // the clock stands still: a second attempt would never begin
	requireOnlyError(t, err, redlock.ErrNoQuorum)
}

func TestAcquireGivesUpOnOtherDataAfterOneTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(5)
		m.fault = failOn(wrongType, 0, 1, 2)
		acquired := acquireAsync(bounded(t), m.client(t).Acquire, "lock")
		m.passUntil(t, "Acquire returns", redlock.DefaultRetryMax, func() bool { return len(acquired) > 0 })
		requireOnlyError(t, (<-acquired).err, redlock.ErrNoQuorum)
		if took := m.clock.Now().Boot; took < redlock.DefaultTTL {
			t.Errorf("it gave up after %v", took)
		}
	})
}

// A request may arrive long after the client has given it up: after the release that would have deleted its key.
func TestReleaseIsRetriedAfterARequestThatArrivesLate(t *testing.T) {
	for _, test := range []struct {
		op   transport.Op
		lost []int
	}{{transport.OpAcquire, []int{0, 1, 2}}, {transport.OpAcquire, []int{3, 4}}, {transport.OpRepair, []int{0, 1}}} {
		t.Run(fmt.Sprint(test.op, test.lost), inBubble(func(t *testing.T) {
			m := newMemoryMasters(5)
			m.fault = onlyForOp(test.op, failOn(errRequestLost, test.lost...))
			l, err := m.client(t).TryAcquire(t.Context(), "lock")
			if test.op == transport.OpRepair {
				m.put("lock", "", test.lost...)
				m.clock.Advance(time.Second)
				must(t, l.Extend(t.Context()))
				eventually(t, "the repair is sent", func() bool { return len(m.requests(test.op)) > 0 })
			}
			if len(test.lost) == 3 {
				mustBe(t, err, redlock.ErrNoQuorum)
			} else {
				mustRelease(t, l)
			}
			eventually(t, "the release is over", func() bool { return m.clock.Waiters() > 0 })
			m.deliver(m.requests(test.op)[0], test.lost...)
			m.passUntil(t, "the key is deleted", 10*time.Millisecond, func() bool { return m.held("lock") == 0 })
			if passed := m.clock.Now().Boot; passed > redlock.DefaultTTL/2 {
				t.Errorf("it was deleted after %v", passed)
			}
		}))
	}
}

func TestLateRequestLeavesAKeyForAtMostOneTTL(t *testing.T) {
	m, l := lockInMemory(t)
	m.clock.Advance(time.Second)
	m.put("lock", "", 4)
	must(t, l.Extend(t.Context()))
	eventually(t, "it repairs", func() bool { return len(m.requests(transport.OpRepair)) == 1 })
	mustRelease(t, l)
	m.clock.Advance(time.Hour)
	for _, r := range m.requests(transport.OpAcquire, transport.OpExtend, transport.OpRepair) {
		m.deliver(r, r.Masters...)
		if creates := r.Op != transport.OpExtend; creates != (m.held("lock") > 0) {
			t.Errorf("after a late %v, %d masters have the key", r.Op, m.held("lock"))
		}
		m.clock.Advance(redlock.DefaultTTL + time.Millisecond)
		m.mustHave(t, "lock", 0)
	}
}

// These are replies of servers, or of a balancer in front of a dead one, that then close the connection.
var rejections = map[string]string{
	"closes":       "",
	"password":     "-WRONGPASS invalid username-password pair or user is disabled.\r\n",
	"no password":  "-NOAUTH Authentication required.\r\n",
	"no right":     "-NOPERM this user has no permissions to run the 'hello' command\r\n",
	"loading":      "-LOADING Redis is loading the dataset in memory\r\n",
	"full":         "-ERR max number of clients reached\r\n",
	"not a server": "HTTP/1.1 400 Bad Request\r\n\r\n",
}

// The limit is ten tries a second, after some that follow each other faster. go-redis repeats each try of a request.
func TestClientBacksOffFromAMasterThatRejectsItsConnections(t *testing.T) {
	for what, reply := range rejections {
		addr := testnet.Serve(t, func(conn net.Conn) {
			if reply != "" {
				conn.Read(make([]byte, 1024))
				io.WriteString(conn, reply)
			}
		})
		for _, subscribes := range []bool{false, true} {
			inVirtualTime(t, func(t *testing.T, n *virtualNetwork) {
				n.trip = 100 * time.Microsecond // so that time passes even for a client that does not pause
				o := redis.Options{Addr: addr, Dialer: n.dial, PoolSize: n.options(addr).PoolSize, MaintNotificationsConfig: n.options(addr).MaintNotificationsConfig}
				master := transport.NewRedis(open(t, o), 1)
				start, first, perSecond := time.Now(), 50.0, 50.0
				if subscribes {
					first, perSecond = 30, 10
					master.Subscribe(t.Context(), "channel", func(string) { t.Error("it was woken") })
					time.Sleep(time.Second)
				}
				queue := transport.NewMasters([]transport.Master{master}, clock.Runtime())
				defer queue.Close()
				for !subscribes && time.Since(start) < time.Second/2 {
					if reply := queue.Ask(t.Context(), 0, transport.Request{Name: "lock", Value: "v", TTL: long, Timeout: long}); reply.Err == nil {
						t.Errorf("%s: got a reply: %+v", what, reply)
					}
				}
				if got, most := n.dials.Load(), int64(first+perSecond*time.Since(start).Seconds()); got < 1 || got > most {
					t.Errorf("%s, subscribes: %v: %d connections in %v, want 1 to %d", what, subscribes, got, time.Since(start), most)
				}
			})
		}
	}
}

// However often a master could not be reached, the first request after its return is granted.
func TestTryAcquireUsesAMasterAsSoonAsItIsBack(t *testing.T) {
	c := startMasters(t, 1)
	proxies, _ := c.proxied()
	client := newClient(t, clientsOf(t, proxies[0].Addr()))
	proxies[0].Redirect(testnet.UnusedAddr(t))
	for range 10 {
		mustFailToAcquire(t, client, "lock", redlock.ErrNoQuorum)
	}
	proxies[0].Redirect(c.masters[0].Addr())
	mustRelease(t, mustTryAcquire(t, bounded(t), client, "lock"))
}

func TestRepairIsRetriedWhereARivalHadTheKey(t *testing.T) {
	m := newMemoryMasters(5)
	m.put("lock", "rival", 0, 1)
	mustAcquire(t, m.client(t), "lock")
	m.clock.Advance(time.Second)
	m.put("lock", "", 0, 1)
	m.clock.Advance(time.Second)
	m.mustHave(t, "lock", 5)
}

// The release finds an expired extension in the queue of a stalled master. That ends the extension's round, which wants a repair.
func TestReleaseReturnsIfItEndsTheRoundOfAnExtension(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(5)
		m.delays = make([]time.Duration, 5)
		client := m.client(t)
		l := mustAcquire(t, client, "lock", redlock.WithMasterTimeout(30*time.Millisecond))
		m.put("lock", "", 0)
		m.delays[4] = clock.Forever
		mustAcquire(t, client, "keeps the master busy")
		m.clock.Advance(time.Millisecond)
		must(t, l.Extend(bounded(t)))
		m.clock.Advance(100 * time.Millisecond)
		mustRelease(t, l)
		mustEqual(t, "the key after the release", m.get("lock")[0], "")
	})
}

func TestReleaseWithdrawsARepairThatItOvertakes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, l := lockInMemory(t)
		m.put("lock", "", 0, 1)
		m.before = beforeOp(transport.OpRepair, func() { mustRelease(t, l) }) // on its way to the first master, and not yet to the second
		m.delays = []time.Duration{0, 1, 0, 0, 0}                             // the second master ends the round of the extension
		m.clock.Advance(time.Second)
		must(t, l.Extend(bounded(t)))
		m.clock.Advance(time.Millisecond)
		mustBe(t, l.Err(), redlock.ErrReleased)
		m.mustHave(t, "lock", 0)
	})
}

func TestRollbackDeletesAKeyThatArrivesAfterARivalsRelease(t *testing.T) {
	for _, lateness := range []time.Duration{0, time.Second, 5 * time.Second} {
		m := newMemoryMasters(5)
		m.put("lock", "rival", 0, 1, 2, 3, 4)
		m.fault = onlyForOp(transport.OpAcquire, failOn(errRequestLost, 0, 1, 2))
		mustBe(t, second(m.client(t).TryAcquire(t.Context(), "lock")), redlock.ErrNoQuorum)
		pass := func(d time.Duration) {
			for end := m.clock.Now().Boot + d; m.clock.Now().Boot < end; m.awaitPauses(t, 3) {
				m.clock.Advance(500 * time.Millisecond)
			}
		}
		pass(lateness)
		m.put("lock", "", 0, 1, 2, 3, 4)
		m.deliver(m.requests(transport.OpAcquire)[0], 0, 1, 2)
		pass(2 * time.Second)
		m.mustHave(t, "lock", 0)
	}
}

func TestLockThatIsNeverReleasedFreesItsMemory(t *testing.T) {
	m, client := clientInMemory(t)
	mustAcquire(t, client, "used").Context()
	locks := []weak.Pointer[redlock.Lock]{
		weak.Make(mustAcquire(t, client, "acquired")), weak.Make(mustTryAcquire(t, t.Context(), client, "tried")),
		weak.Make(mustAcquire(t, client, "extended", redlock.WithAutoExtend(time.Minute))),
	}
	m.clock.Advance(2 * time.Minute)
	mustHaveNoQueue(t, client)
	clear(m.records) // the test's own pointers to the requests
	runtime.GC()
	for _, l := range locks {
		if l := l.Value(); l != nil {
			t.Errorf("%q is still in memory", l.Name())
		}
	}
}

func TestAcquireRefusesToWaitForTheLockOfItsContext(t *testing.T) {
	client := newMemoryMasters(5).client(t)
	outer := mustAcquire(t, client, "lock")
	inner := mustTryAcquire(t, outer.Context(), client, "another lock")
	ctx, nothing := context.WithoutCancel(inner.Context()), func(context.Context, *redlock.Lock) error { return nil }
	for _, err := range []error{
		second(client.Acquire(ctx, "lock")), second(client.AcquireAll(ctx, []string{"a", "lock"})), second(client.Names().Lock(ctx, "lock")),
		client.Do(ctx, "lock", nothing), client.Lead(ctx, "lock", nothing),
	} {
		mustBe(t, err, redlock.ErrInvalid, redlock.ErrHeld)
		mustMention(t, err, "WithReentrant, which does not exclude the holder's own goroutines")
	}
	mustRelease(t, outer)
	must(t, client.Do(ctx, "lock", nothing))
}

func TestCloseReturnsToEveryCallerWhenTheWorkEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(5)
		m.delays = []time.Duration{4: time.Millisecond}
		client := m.client(t)
		mustAcquire(t, client, "lock")
		closed := make(chan error, 3)
		for range cap(closed) {
			go func() { closed <- client.Close() }()
		}
		m.awaitPauses(t, cap(closed))
		m.clock.Advance(time.Millisecond)
		eventually(t, "all calls return", func() bool { return len(closed) == cap(closed) })
	})
}
