package redlock_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
)

// followed is the time within which a client follows a name.
const followed = 12 * time.Second

// withName runs a test in virtual time, with a started client whose only master has a host name. That leads to the first of two servers,
// until the test calls point. With -1, look-ups fail.
func withName(t *testing.T, wrap bool, test func(t testing.TB, client *redlock.Client, point func(server int32))) {
	c := startMasters(t, 2)
	synctest.Test(t, func(t *testing.T) {
		var target atomic.Int32
		o, err := redlock.ParseURL("redis://master.test")
		must(t, err)
		o.Dialer = func(context.Context, string, string) (net.Conn, error) {
			if target.Load() < 0 {
				return nil, &net.DNSError{Err: "server misbehaving"}
			}
			conn, err := net.Dial("tcp", c.addrs()[target.Load()])
			return &distantConn{Conn: conn}, err
		}
		var master redis.UniversalClient = open(t, *o)
		if wrap {
			master = struct{ redis.UniversalClient }{master}
		}
		client := newClient(t, list(master), redlock.WithClock(clock.Runtime()))
		defer time.Sleep(10 * long) // until all connections have ended
		defer client.Close()
		must(t, client.Start(t.Context()))
		test(struct{ testing.TB }{t}, client, target.Store) // hides Deadline, which panics in virtual time
	})
}

func TestIdleClientFollowsAHostNameThereAndBack(t *testing.T) {
	withName(t, false, func(t testing.TB, client *redlock.Client, point func(int32)) {
		take(t, client, "lock") // only the first server has this key
		for server, want := range []redlock.State{redlock.StateFree, redlock.StateHeld} {
			point(int32(1 - server))
			time.Sleep(followed)
			status, err := client.Status(t.Context(), "lock")
			must(t, err)
			mustEqual(t, "the lock", status.State, want)
		}
	})
}

func TestHolderLosesItsLockIfTheNamesOfAQuorumMove(t *testing.T) {
	withName(t, false, func(t testing.TB, client *redlock.Client, point func(int32)) {
		l := take(t, client, "lock")
		point(1)
		var err error
		for began := time.Now(); err == nil && time.Since(began) <= followed; time.Sleep(time.Second / 2) { // its connection is never idle
			err = l.Extend(t.Context())
		}
		mustBe(t, err, redlock.ErrExpired)
	})
}

func TestHolderKeepsItsLockWhileLookUpsFail(t *testing.T) {
	withName(t, false, func(t testing.TB, client *redlock.Client, point func(int32)) {
		l := take(t, client, "lock")
		point(-1)
		time.Sleep(3 * followed)
		must(t, l.Extend(t.Context()))
		drop(t, l)
	})
}

func TestCheckReportsAMoveThatTheClientDoesNotFollow(t *testing.T) {
	withName(t, true, func(t testing.TB, client *redlock.Client, point func(int32)) {
		point(1)
		time.Sleep(followed)
		health, err := client.Check(t.Context())
		must(t, err)
		mustHave(t, health.Masters[0], redlock.FindingMoved)
	})
}
