//go:build long

package masters_test

import (
	"context"
	"io"
	"net"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
)

func mustTake(t *testing.T, p *masters.Pool, n int, persistence masters.Persistence) []*masters.Master {
	t.Helper()
	all, err := p.Take(bounded(t), n, persistence)
	must(t, err)
	return all
}

func TestReturnMakesMastersAsGoodAsNewOnEachKind(t *testing.T) {
	onEachKind(t, func(t *testing.T, c masters.Config) {
		p := newPool(t, c.Kind)
		ctx := bounded(t)
		all := mustTake(t, p, 3, masters.AOFAlways)
		t.Run("with a stepped clock", func(t *testing.T) {
			needClock(t, c.Kind)
			must(t, errorOf(all[0].StepClock(ctx, time.Hour)))
		})
		for _, m := range all {
			do(t, m, "SET", "lock", "1")
		}
		sha := do(t, all[0], "SCRIPT", "LOAD", "return 1")
		proved(t)(all[1].Pause(ctx))
		must(t, all[2].Kill(ctx))
		must(t, all[2].Restart(ctx))
		must(t, p.Return(all))

		again := mustTake(t, p, 5, masters.AOFAlways)
		for i, m := range again {
			if i < len(all) && m != all[i] {
				t.Errorf("master %s was started anew", m.Name())
			}
			assertReply(t, m, "0", "DBSIZE")
			assertClockOffset(t, m, 0)
		}
		assertReply(t, again[0], "0", "SCRIPT", "EXISTS", sha)
	})
}

func TestReturnDiscardsAMasterThatIsDownOnEachKind(t *testing.T) {
	onEachKind(t, func(t *testing.T, c masters.Config) {
		p := newPool(t, c.Kind)
		all := mustTake(t, p, 2, masters.NoPersistence)
		must(t, all[0].Kill(bounded(t)))
		must(t, p.Return(all))
		again := mustTake(t, p, 2, masters.NoPersistence)
		if again[0] == all[0] || again[1] != all[1] {
			t.Error("want a new A and the same B")
		}
		do(t, again[0], "PING")
		mustSay(t, all[0].Restart(bounded(t)), "is closed")
	})
}

func TestReturnDiscardsAMasterWhoseClockStaysWrong(t *testing.T) {
	needClock(t, masters.Process)
	p := newPool(t, masters.Process)
	all := mustTake(t, p, 1, masters.NoPersistence)
	must(t, errorOf(all[0].StepClock(bounded(t), time.Hour)))
	must(t, all[0].ReplaceClockFile())
	must(t, p.Return(all))
	mustSay(t, all[0].Restart(bounded(t)), "is closed")
	assertClockOffset(t, mustTake(t, p, 1, masters.NoPersistence)[0], 0)
}

func TestTakeReturnsNoMasterTwice(t *testing.T) {
	p := newPool(t, embedded.Kind)
	seen := map[string]bool{}
	for _, persistence := range []masters.Persistence{masters.NoPersistence, masters.NoPersistence, masters.AOFAlways} {
		for _, m := range mustTake(t, p, 2, persistence) {
			if seen[m.Addr()] {
				t.Errorf("%s at %s is in use", m.Name(), m.Addr())
			}
			seen[m.Addr()] = true
		}
	}
}

func TestPowerLossAfterReturnKeepsOldKeysDeletedOnEachKind(t *testing.T) {
	onEachKind(t, func(t *testing.T, c masters.Config) {
		if c.Kind == embedded.Kind {
			return
		}
		p := newPool(t, c.Kind)
		all := mustTake(t, p, 1, masters.AOFEverysec)
		do(t, all[0], "SET", "former", "1")
		must(t, p.Return(all))
		m := mustTake(t, p, 1, masters.AOFEverysec)[0]
		do(t, m, "SET", "lock", "1")
		proved(t)(m.PowerLoss(bounded(t)))
		assertReply(t, m, "0", "DBSIZE")
	})
}

func TestReturnClosesConnectionsOnEachKind(t *testing.T) {
	onEachKind(t, func(t *testing.T, c masters.Config) {
		p := newPool(t, c.Kind)
		all := mustTake(t, p, 1, masters.NoPersistence)
		conn, err := net.Dial("tcp", all[0].Addr())
		must(t, err)
		defer conn.Close()
		_, err = io.WriteString(conn, masterstest.Encode("PING"))
		must(t, err)
		_, err = io.ReadFull(conn, make([]byte, len("+PONG\r\n"))) // now the master has accepted the connection
		must(t, err)
		must(t, p.Return(all))
		io.Copy(io.Discard, conn) // returns when the connection is closed
	})
}

func TestCloseOfAPoolClosesAllMastersOnEachKind(t *testing.T) {
	onEachKind(t, func(t *testing.T, c masters.Config) {
		p := masters.NewPool(c.Kind, c.Dir)
		idle, inUse := mustTake(t, p, 2, masters.NoPersistence), mustTake(t, p, 2, masters.AOFAlways)
		must(t, p.Return(idle))
		must(t, p.Close())
		for _, m := range append(idle, inUse...) {
			must(t, masters.ProbePort(m.Addr()))
		}
		if left, err := os.ReadDir(c.Dir); err != nil || slices.ContainsFunc(left, os.DirEntry.IsDir) {
			t.Errorf("folders are left: %v, %v", left, err)
		}
		must(t, p.Return(inUse))
		mustSay(t, errorOf(p.Take(bounded(t), 1, masters.NoPersistence)), "the pool is closed")
	})
}

func TestTakeAgedPrefersTheOldestAndWaits(t *testing.T) {
	p := newPool(t, embedded.Kind)
	first, second := mustTake(t, p, 1, masters.NoPersistence), mustTake(t, p, 1, masters.NoPersistence)
	must(t, p.Return(first))
	must(t, p.Return(second))
	const minUptime = time.Second
	all, err := p.TakeAged(bounded(t), minUptime, masters.NoPersistence)
	must(t, err)
	if up, err := all[0].Uptime(bounded(t)); err != nil || up < minUptime || all[0] != first[0] {
		t.Errorf("the uptime is %v, %v; it is the first that was returned: %v", up, err, all[0] == first[0])
	}
	if other := mustTake(t, p, 1, masters.NoPersistence); other[0] != second[0] {
		t.Error("a third master was started")
	}
}

func TestStartEarlyPutsTheMastersIntoThePool(t *testing.T) {
	p := newPool(t, embedded.Kind)
	two, one := make([]masters.Persistence, 2), make([]masters.Persistence, 1)
	must(t, p.StartEarly(bounded(t), [][]masters.Persistence{two, one})())
	if a, b := p.Idle("A"), p.Idle("B"); a != 2 || b != 1 {
		t.Errorf("%d masters A and %d masters B are idle, want 2 and 1", a, b)
	}
}

func TestReturnDiscardsAMasterWithAChangedSetting(t *testing.T) {
	masterstest.Need(t, masters.Process)
	p := newPool(t, masters.Process)
	all := mustTake(t, p, 1, masters.NoPersistence)
	do(t, all[0], "CONFIG", "SET", "min-replicas-max-lag", "7")
	must(t, p.Return(all))
	assertReply(t, mustTake(t, p, 1, masters.NoPersistence)[0], "min-replicas-max-lag 10", "CONFIG", "GET", "min-replicas-max-lag")
}

func TestWithPolicyRestoresThePolicyAfterAnInterrupt(t *testing.T) {
	masterstest.Need(t, masters.Process)
	m := mustTake(t, newPool(t, masters.Process), 1, masters.NoPersistence)[0]
	ctx, interrupt := context.WithCancel(bounded(t))
	_, err := m.WithPolicy(ctx, "volatile-ttl", func() (string, error) {
		assertReply(t, m, "maxmemory-policy volatile-ttl", "CONFIG", "GET", "maxmemory-policy")
		interrupt()
		return "", ctx.Err()
	})
	mustBe(t, err, context.Canceled)
	assertReply(t, m, "maxmemory-policy noeviction", "CONFIG", "GET", "maxmemory-policy")
}
