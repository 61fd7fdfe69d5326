package masters_test

import (
	"bufio"
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/live/masters/kinds/kindstest"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestPauseDelaysRequestsUntilResumeOnEachKind(t *testing.T) {
	onEachKind(t, func(t *testing.T, c masters.Config) {
		m := start(t, c)[0]
		ctx := bounded(t)
		mustSay(t, m.Resume(ctx), "not paused")
		proof := proved(t)(m.Pause(ctx))
		if emulated := strings.HasPrefix(proof, "emulated:"); emulated != (c.Kind == embedded.Kind) {
			t.Errorf("the proof of a %v is %q", c.Kind, proof)
		}
		mustSay(t, errorOf(m.Pause(ctx)), "is paused")
		mustSay(t, errorOf(m.StepClock(ctx, time.Minute)), "is paused")
		short, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		defer cancel()
		if err := m.Client().Ping(short).Err(); err == nil {
			t.Error("a paused master replies")
		}

		conn, err := net.Dial("tcp", m.Addr())
		must(t, err)
		defer conn.Close()
		_, err = io.WriteString(conn, masterstest.Encode("SET", "lock", "1"))
		must(t, err)
		must(t, m.Resume(ctx))
		reply, err := bufio.NewReader(conn).ReadString('\n')
		must(t, err)
		if reply != "+OK\r\n" {
			t.Errorf("the reply to a request that arrived during the pause is %q", reply)
		}
	})
}

func TestPauseResumesAMasterIfTheProofFailsOnEachKind(t *testing.T) {
	onEachMaster(t, func(t *testing.T, m *masters.Master) {
		ended, end := context.WithCancel(bounded(t))
		end()
		if proof, err := m.Pause(ended); err == nil {
			t.Fatalf("a PING that was never sent proves a pause: %s", proof)
		}
		do(t, m, "PING")
	})
}

func TestKillAndCloseStopAPausedMasterOnEachKind(t *testing.T) {
	onEachMaster(t, func(t *testing.T, m *masters.Master) {
		ctx := bounded(t)
		proved(t)(m.Pause(ctx))
		must(t, m.Kill(ctx))
		must(t, m.Restart(ctx))
		do(t, m, "PING")
		proved(t)(m.Pause(ctx))
		must(t, m.Close())
	})
}

// go-redis retries some errors until its caller's timeout has passed, so those would only look like silence.
func TestFailWritesGivesAnErrorThatClientsDoNotRetryOnEachKind(t *testing.T) {
	kindstest.OnEachMaster(t, func(t *testing.T, m *masters.Master) {
		ctx := testenv.Bounded(t)
		for range 2 {
			_, err := m.FailWrites(ctx, true)
			testenv.NoError(t, err)
			testenv.ErrorContains(t, m.Client().Eval(ctx, "return redis.call('SET', 'k', 1)", nil).Err(), "MISCONF")
			_, err = m.FailWrites(ctx, false)
			testenv.NoError(t, err)
			testenv.NoError(t, m.Client().Set(ctx, "k", 1, 0).Err())
		}
	})
}
