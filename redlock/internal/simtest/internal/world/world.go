// Package world connects real clients to simulated masters in virtual time, and keeps an event log.
// Both the search and the scenario tests run in a world.
package world

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testing/simredis"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/random"
)

// A World is a set of masters and their clients in one bubble of virtual time.
type World struct {
	*testing.T
	*random.Source
	Start   time.Time
	network *simredis.Network
	Masters []*simredis.Server
	Clients []*Client

	log eventLog
}

// Run runs f in a new world. Tests that call it cannot run in parallel, because go-redis shares
// one pool of timers among all its clients.
func Run(t *testing.T, seed uint64, masters int, f func(w *World)) {
	runtime.GC() // two collections empty that pool; a timer from another bubble would crash the process
	runtime.GC()

	synctest.Test(t, func(t *testing.T) {
		w := &World{T: t, Source: random.New(seed), Start: time.Now(), network: simredis.NewNetwork(seed)}
		for range masters {
			w.Masters = append(w.Masters, w.network.NewServer())
		}
		defer w.end()

		f(w)
	})
}

// end closes the clients and the network, and gives their goroutines an hour of virtual time to exit.
// synctest fails the test if any remains.
func (w *World) end() {
	for _, c := range w.Clients {
		c.Close()
		for _, connection := range c.Connections {
			connection.Close()
		}
	}
	w.network.Close()
	time.Sleep(time.Hour)
}

// Now returns the virtual time since the start of the test run.
func (w *World) Now() time.Duration { return time.Since(w.Start) }

// Must stops the test if a step of its setup has failed.
func (w *World) Must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

// Sleep waits for d, and returns false if ctx is done first.
func Sleep(ctx context.Context, d time.Duration) bool { return clock.Runtime().Sleep(ctx, d) == nil }
