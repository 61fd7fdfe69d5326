package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

func runPlan(t *testing.T, text string, seed uint64) Outcome {
	t.Helper()
	plan, err := ParsePlan(text)
	must(t, err)
	plan.Seed = seed
	s := schemeNamed(t, plan.Scheme)
	must(t, plan.Fits(s))
	return Run(s, plan, nil)
}

func TestSentinelsReplaceAMasterAfterDownAfter(t *testing.T) {
	const backoff = 300 * time.Millisecond
	for _, lock := range []string{"single", "redlock-one"} {
		for _, fault := range []string{"1@1ns:kill,A,1h", "1@1ns:hang,A,1h", "1@1ns:reboot,A,1h", "1@1ns:isolate,A,1h"} {
			for settings, downAfter := range map[string]time.Duration{"sentinel": 30 * time.Second, "down-after=2s": 2 * time.Second} {
				for seed := range uint64(5) {
					text := lock + " any no-guard counter 2x1 0 waits " + settings + " " + fault
					h := runPlan(t, text, seed).History
					i := slices.IndexFunc(h, func(e chaos.Event) bool { return e.Kind == chaos.Acquired && e.Actor == "2" })
					if i < 0 || h[i].At < downAfter+MinElection || h[i].At > downAfter+MaxElection+backoff {
						t.Fatalf("%s:\n%s", text, h)
					}
				}
			}
		}
	}
}

// newSentinelWorld returns a world in which the test is the only client of a group.
func newSentinelWorld(t *testing.T, settings chaos.Sentinel) *World {
	r := new(Runner)
	t.Cleanup(r.Close)
	return r.world(schemeNamed(t, "single"), Plan{Sentinel: &settings}, nil)
}

func TestFailoverLosesOnlyTheWritesWithinTheReplicationLag(t *testing.T) {
	w := newSentinelWorld(t, chaos.Sentinel{Lag: 10 * time.Millisecond})
	m := w.masters[0]
	w.kernel.after(89*time.Millisecond, nil, func() { m.do([]string{"SET", "early", "1"}) })
	w.kernel.after(91*time.Millisecond, nil, func() { m.do([]string{"SET", "late", "1"}) })
	w.kernel.after(100*time.Millisecond, nil, m.kill)
	w.kernel.run(time.Hour, func() bool { return w.masters[0] != m })
	_, early, _ := w.masters[0].do([]string{"GET", "early"})
	_, late, _ := w.masters[0].do([]string{"GET", "late"})
	if w.masters[0] == m || !early || late {
		t.Errorf("replaced: %v; it has the early write: %v; the late one: %v", w.masters[0] != m, early, late)
	}
}

func TestSentinelsKeepAMasterThatRestartsEmptyInTime(t *testing.T) {
	for d, kept := range map[time.Duration]bool{29 * time.Second: true, 30100 * time.Millisecond: false} {
		w := newSentinelWorld(t, chaos.Sentinel{})
		m := w.masters[0]
		m.do([]string{"SET", "key", "1"})
		w.kernel.after(time.Second, nil, func() { kills.apply(w, nil, m, d) })
		w.kernel.run(time.Hour, func() bool { return w.kernel.now > 0 })
		if _, has, _ := w.masters[0].do([]string{"GET", "key"}); w.masters[0] == m != kept || has == kept {
			t.Errorf("down for %v: it is still the master: %v; the master has the key: %v", d, w.masters[0] == m, has)
		}
	}
}

// The lease is shorter than the failover, so only an old master that goes on granting can let two clients in.
func TestIsolatedMasterGrantsUnlessItNeedsAReplica(t *testing.T) {
	for settings, breaks := range map[string]bool{"": true, "lag=1ms": true, "wait=50ms": false, "max-lag=1s": false} {
		broke := false
		for seed := range uint64(10) {
			text := "single any no-guard counter 2x9x350ms 0 down-after=1s " + settings + " 1@1ns:isolate,A,10s"
			broke = broke || runPlan(t, text, seed).Verdict.Overlaps > 0
		}
		if broke != breaks {
			t.Errorf("with %q it broke: %v", settings, broke)
		}
	}
}

func TestIsolateStopsOnlyTheClientsWithoutAMajority(t *testing.T) {
	h := runPlan(t, "redlock any no-guard counter 2x1 0 1@1ns:isolate,A,5s", 1).History
	for client, late := range map[string]bool{"1": true, "2": false} {
		i := slices.IndexFunc(h, func(e chaos.Event) bool { return e.Kind == chaos.Acquired && e.Actor == client })
		if i < 0 || h[i].At > 5*time.Second != late {
			t.Errorf("client %s:\n%s", client, h)
		}
	}
}

func TestParsePlanReadsSentinelSettings(t *testing.T) {
	const start = "any no-guard counter 2x1 5 "
	for _, settings := range []string{"sentinel", "sentinel down-after=1s lag=2ms wait=50ms max-lag=10s 1@1s:kill,A,1m0s"} {
		if plan, err := ParsePlan("single " + start + settings); err != nil || plan.String() != "single "+start+settings {
			t.Errorf("%s: %v, %v", settings, plan, err)
		}
	}
	for text, cause := range map[string]string{
		"single " + start + "lag=-1s":       "positive duration",
		"single " + start + "sentinel=1s":   "expected sentinel",
		"single " + start + "max-lag=500ms": "whole seconds",
		"redlock " + start + "sentinel":     "one master",
		"redlock-one " + start + "wait=1s":  "cannot send WAIT",
	} {
		plan, err := ParsePlan(text)
		if err == nil {
			err = plan.Fits(schemeNamed(t, plan.Scheme))
		}
		if err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// Redis 7.0 with its default settings refuses writes for 5 to 7 s.
func TestRestartedMasterRefusesWritesUntilItsReplicasHaveACopy(t *testing.T) {
	for name, fault := range map[string]func(*World, *master){
		"empty":     func(w *World, m *master) { kills.apply(w, nil, m, time.Millisecond) },
		"with data": func(_ *World, m *master) { m.restart() },
		"and hangs": func(w *World, m *master) { m.restart(); hangs.apply(w, nil, m, time.Second) },
	} {
		w := newSentinelWorld(t, chaos.Sentinel{MaxLag: 10 * time.Second})
		m := w.masters[0]
		fault(w, m)
		for at, refuses := range map[time.Duration]bool{2 * time.Second: true, 4900 * time.Millisecond: true, 7100 * time.Millisecond: false} {
			w.kernel.after(at, nil, func() {
				if m.refusesWrites() != refuses {
					t.Errorf("%s: after %v, the master refuses writes: %v", name, at, !refuses)
				}
			})
		}
		if w.kernel.run(time.Hour, func() bool { return w.kernel.now > 7*time.Second }); w.kernel.now <= 7*time.Second {
			t.Errorf("%s: the run ended after %v", name, w.kernel.now)
		}
	}
}
