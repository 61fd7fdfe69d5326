package sim

import (
	"cmp"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
)

// inWorld runs a function as a process of a world with one master, and without a plan.
func inWorld(f func(*World)) {
	var r Runner
	defer r.Close()
	w := r.world(chaos.Scheme{Masters: 1}, Plan{Seed: 1}, nil)

	returned := false
	w.kernel.spawn(new(host), 0, func() {
		f(w)
		returned = true
	})
	w.kernel.run(time.Hour, func() bool { return returned })
}

// A client subscribes, and then a fault lasts for 2 s. The master publishes one message as the fault
// begins, and another after it has ended.
func TestFaultsAffectSubscriptions(t *testing.T) {
	const (
		connected = "connected" // the subscription has a new connection
		first     = "first message"
		halfway   = "halfway through the fault"
		second    = "second message"
	)
	tests := []struct {
		fault          injection
		wantSubscribed bool // as the master sees it when the fault begins
		wantEvents     []string
	}{
		// A clock jump has no effect.
		{fault: stepsMasterClock, wantSubscribed: true, wantEvents: []string{connected, first, halfway, second}},

		// These faults delay the first message until they end.
		{fault: pauses, wantSubscribed: true, wantEvents: []string{connected, halfway, first, second}},
		{fault: stalls, wantSubscribed: true, wantEvents: []string{connected, halfway, first, second}},
		{fault: delaysReply, wantSubscribed: true, wantEvents: []string{connected, halfway, first, second}},

		// These lose the first message, but keep the connection.
		{fault: losesReply, wantSubscribed: true, wantEvents: []string{connected, halfway, second}},
		{fault: drops, wantSubscribed: true, wantEvents: []string{connected, halfway, second}},

		// A dead client receives nothing. If it vanishes, its connection stays open on the master.
		{fault: crashes, wantSubscribed: false, wantEvents: []string{connected, halfway}},
		{fault: vanishes, wantSubscribed: true, wantEvents: []string{connected, halfway}},

		// These close the connection. The client reconnects early, unless the master stays down to reboot.
		{fault: restarts, wantSubscribed: false, wantEvents: []string{connected, connected, halfway, second}},
		{fault: failsOver, wantSubscribed: false, wantEvents: []string{connected, connected, halfway, second}},
		{fault: reboots, wantSubscribed: false, wantEvents: []string{connected, halfway, connected, second}},
	}
	for _, tt := range tests {
		t.Run(tt.fault.name, func(t *testing.T) {
			var subscribed bool
			var events []string

			inWorld(func(w *World) {
				client, m := w.newHost(1), w.masters[0]
				sleep := func(d time.Duration) { w.kernel.sleep(t.Context(), d, nil) }
				client.links[0].Subscribe(t.Context(), "channel", func(message string) {
					events = append(events, cmp.Or(message, connected)) // "" signals a new connection
				})
				sleep(time.Second)

				tt.fault.apply(w, client, m, 2*time.Second)
				subscribed = m.publish("channel", first)
				sleep(time.Second)
				events = append(events, halfway)

				sleep(2*time.Second + maxSubscribePause) // the fault ends, and the client can reconnect
				m.publish("channel", second)
			})

			assert.Equal(t, tt.wantSubscribed, subscribed)
			assert.Equal(t, tt.wantEvents, events)
		})
	}
}
