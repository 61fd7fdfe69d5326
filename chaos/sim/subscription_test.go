package sim

import (
	"cmp"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// inWorld runs a function as a process of a world with one master, and without a plan.
func inWorld(f func(*World)) {
	var r Runner
	defer r.Close()
	w, returned := r.world(chaos.Scheme{Masters: 1}, Plan{Seed: 1}, nil), false
	w.kernel.spawn(new(host), 0, func() {
		f(w)
		returned = true
	})
	w.kernel.run(time.Hour, func() bool { return returned })
}

func TestFaultsAffectSubscriptions(t *testing.T) {
	for _, c := range []struct {
		fault      injection
		subscribed bool   // as the master sees it, right after the fault
		received   string // + is a new connection; the fault comes before a; | is half of its length later; b follows its end
	}{
		{stepsMasterClock, true, "+a|b"},
		{pauses, true, "+|ab"},
		{stalls, true, "+|ab"},
		{delaysReply, true, "+|ab"},
		{losesReply, true, "+|b"},
		{drops, true, "+|b"},
		{crashes, false, "+|"},
		{vanishes, true, "+|"},
		{restarts, false, "++|b"},
		{failsOver, false, "++|b"},
		{reboots, false, "+|+b"},
	} {
		subscribed, received := false, ""
		inWorld(func(w *World) {
			client, m := w.newHost(1), w.masters[0]
			sleep := func(d time.Duration) { w.kernel.sleep(t.Context(), d, nil) }
			client.links[0].Subscribe(t.Context(), "channel", func(message string) { received += cmp.Or(message, "+") })
			sleep(time.Second)
			c.fault.apply(w, client, m, 2*time.Second)
			subscribed = m.publish("channel", "a")
			sleep(time.Second)
			received += "|"
			sleep(2*time.Second + maxSubscribePause)
			m.publish("channel", "b")
		})
		if subscribed != c.subscribed || received != c.received {
			t.Errorf("%s: subscribed %v, received %q; want %v, %q", c.fault.name, subscribed, received, c.subscribed, c.received)
		}
	}
}
