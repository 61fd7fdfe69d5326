package masters_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestStartNamesMastersAndKeepsThemApartOnEachKind(t *testing.T) {
	onEachKind(t, func(t *testing.T, c masters.Config) {
		c.N = 5
		all := start(t, c)
		for i, m := range all {
			if want := string(rune('A' + i)); m.Name() != want {
				t.Errorf("master %d is called %q, want %q", i, m.Name(), want)
			}
			do(t, m, "SET", "name", m.Name())
		}
		for _, m := range all {
			assertReply(t, m, m.Name(), "GET", "name")
		}
	})
}

func TestRestartWithoutPersistenceLosesKeysAndScriptsOnEachKind(t *testing.T) {
	onEachMaster(t, func(t *testing.T, m *masters.Master) {
		ctx := bounded(t)
		addr := m.Addr()
		do(t, m, "SET", "lock", "1")
		sha := do(t, m, "SCRIPT", "LOAD", "return 1")
		must(t, m.Kill(ctx))
		if err := m.Client().Ping(ctx).Err(); err == nil {
			t.Error("a killed master replies")
		}
		must(t, m.Restart(ctx))
		if m.Addr() != addr {
			t.Errorf("address %s, was %s", m.Addr(), addr)
		}
		assertReply(t, m, "0", "DBSIZE")
		assertReply(t, m, "0", "SCRIPT", "EXISTS", sha)
	})
}

func TestRestartWithAOFKeepsKeysAndLosesScriptsOnEachKind(t *testing.T) {
	onEachKind(t, func(t *testing.T, c masters.Config) {
		c.Persistence = masters.AOFAlways
		m := start(t, c)[0]
		ctx := bounded(t)
		for round := range 3 {
			do(t, m, "INCR", "counter")
			do(t, m, "SET", "lease", "1", "PX", "600000")
			const script = "return redis.sha1hex(ARGV[1])"
			sha := do(t, m, "EVAL", script, 0, script) // Redis 6.2 would write SCRIPT LOAD to its file
			assertReply(t, m, "1", "SCRIPT", "EXISTS", sha)
			must(t, m.Kill(ctx))
			must(t, m.Restart(ctx))
			assertReply(t, m, fmt.Sprint(round+1), "GET", "counter")
			assertReply(t, m, "0", "SCRIPT", "EXISTS", sha)
			assertTTL(t, m, "lease", 600*time.Second)
		}
	})
}

func TestKeysExpireWhileTheMasterIsUpAndWhileItIsDownOnEachKind(t *testing.T) {
	onEachKind(t, func(t *testing.T, c masters.Config) {
		c.Persistence = masters.AOFAlways
		m := start(t, c)[0]
		ctx := bounded(t)
		do(t, m, "SET", "lock", "1", "PX", "50")
		eventually(t, "the key expires", func() bool { return do(t, m, "EXISTS", "lock") == "0" })

		do(t, m, "SET", "long", "1", "PX", "600000")
		do(t, m, "SET", "short", "1", "PX", "200")
		must(t, m.Kill(ctx))
		<-time.After(200 * time.Millisecond)
		must(t, m.Restart(ctx))
		assertReply(t, m, "0", "EXISTS", "short")
		assertReply(t, m, "1", "EXISTS", "long")
	})
}

func TestStepClockForwardExpiresKeysOnEachKind(t *testing.T) {
	onEachKind(t, func(t *testing.T, c masters.Config) {
		needClock(t, c.Kind)
		c.N = 2
		all := start(t, c)
		m := all[0]
		do(t, m, "SET", "lock", "1", "PX", "30000")
		do(t, m, "SET", "longer", "1", "PX", "3600000")
		step, err := m.StepClock(bounded(t), time.Minute)
		must(t, err)
		t.Log(step)
		assertReply(t, m, "0", "EXISTS", "lock")
		assertReply(t, m, "1", "EXISTS", "longer")
		const tolerance = 10 * time.Millisecond
		if d := step.After.Sub(step.Before); d < time.Minute-tolerance {
			t.Errorf("TIME moved by %v", d)
		}
		assertClockOffset(t, m, time.Minute)
		assertClockOffset(t, all[1], 0)
	})
}

func TestStepClockBackMakesKeysLiveLongerOnEachKind(t *testing.T) {
	onEachClock(t, func(t *testing.T, m *masters.Master) {
		do(t, m, "SET", "lock", "1", "PX", "500000")
		must(t, errorOf(m.StepClock(bounded(t), -5*time.Minute)))
		assertTTL(t, m, "lock", 800*time.Second)
		must(t, errorOf(m.StepClock(bounded(t), 10*time.Minute)))
		assertTTL(t, m, "lock", 200*time.Second)
	})
}

func TestStepClockHasNoEffectWithoutAReplyOnEachKind(t *testing.T) {
	onEachClock(t, func(t *testing.T, m *masters.Master) {
		ended, end := context.WithCancel(bounded(t))
		end()
		mustBe(t, errorOf(m.StepClock(ended, time.Minute)), masters.ErrNoEffect)
		assertClockOffset(t, m, 0)
	})
}

func TestRestartKeepsTheClockAndResetsTheUptimeOnEachKind(t *testing.T) {
	onEachClock(t, func(t *testing.T, m *masters.Master) {
		ctx := bounded(t)
		must(t, errorOf(m.StepClock(ctx, time.Hour)))
		if up, err := m.Uptime(ctx); err != nil || up < time.Hour {
			t.Errorf("after a step of an hour the uptime is %v, %v", up, err)
		}
		must(t, m.Kill(ctx))
		must(t, m.Restart(ctx))
		assertClockOffset(t, m, time.Hour)
		if up, err := m.Uptime(ctx); err != nil || up >= time.Hour {
			t.Errorf("after a restart the uptime is %v, %v", up, err)
		}
		do(t, m, "SET", "lock", "1", "PX", "600000")
		assertReply(t, m, "1", "EXISTS", "lock")
	})
}

func TestFaultsNeedAMasterInTheRightStateOnEachKind(t *testing.T) {
	onEachMaster(t, func(t *testing.T, m *masters.Master) {
		ctx := bounded(t)
		mustSay(t, m.Restart(ctx), "not down")
		must(t, m.Kill(ctx))
		mustSay(t, m.Kill(ctx), "is down")
		mustSay(t, errorOf(m.StepClock(ctx, time.Minute)), "is down")
		mustSay(t, errorOf(m.StartReplica(ctx)), "is down")
		must(t, m.Close())
		must(t, m.Close())
		mustSay(t, m.Restart(ctx), "is closed")
		mustSay(t, m.Kill(ctx), "is closed")
	})
}

// The temporary folder of macOS is behind a link.
func TestStartWorksInAFolderBehindALinkOnEachKind(t *testing.T) {
	onEachKind(t, func(t *testing.T, c masters.Config) {
		link := filepath.Join(t.TempDir(), "link")
		must(t, os.Symlink(c.Dir, link))
		c.Dir = link
		do(t, start(t, c)[0], "PING")
	})
}

func TestStartReturnsAllMastersOrNoneOnEachKind(t *testing.T) {
	onEachKind(t, func(t *testing.T, c masters.Config) {
		testenv.LeavesNoGoroutine(t)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		c.N = 3
		all, err := masters.Start(ctx, c)
		mustBe(t, err, context.Canceled)
		if all != nil {
			t.Errorf("got %d masters and an error", len(all))
		}
	})
}

func TestStartRefusesInvalidConfigs(t *testing.T) {
	for _, c := range []masters.Config{
		{},
		{Kind: embedded.Kind},
		{Kind: embedded.Kind, N: -1},
		{Kind: embedded.Kind, N: 27},
		{Kind: embedded.Kind, N: 1, Persistence: 99},
		{N: 1},
		{Kind: masters.Process, N: 1},
	} {
		if _, err := masters.Start(bounded(t), c); err == nil {
			t.Errorf("%+v is accepted", c)
		}
	}
}

func TestReasonOmitsTheStepThatIsUnsupported(t *testing.T) {
	for want, err := range map[string]error{
		"no compiler":                           masters.Unsupported("no compiler"),
		"kill A: " + masters.ErrKind.Error():    masters.ErrKind,
		"kill A: the fault had no effect: none": masters.NoEffect("none"),
	} {
		if got := masters.Reason(fmt.Errorf("kill A: %w", err)); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestKillKeepsThePortReserved(t *testing.T) {
	m := start(t, masters.Config{Kind: embedded.Kind, N: 1, Dir: t.TempDir()})[0]
	must(t, m.Kill(t.Context()))
	if other, err := net.ListenPacket("udp", m.Addr()); err == nil {
		other.Close()
		t.Error("another master can reserve the port")
	}
}
