package chaos_test

import (
	"fmt"
	"log"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// This example runs Kleppmann's pause against Redlock on five simulated masters. Each client
// increments a counter. Without fencing, the paused client overwrites the other's update. With
// fencing, its write is refused.
//
// Scenarios are written in a checkout of this repository. The packages that run them are internal, so
// this example does not compile elsewhere.
func Example() {
	pause := chaos.Scenario{TTL: 10 * time.Second, Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		one.Acquire()
		one.Read()
		one.Stop()
		one.WaitForLeaseEnd()

		two.Acquire()
		two.Read()
		two.Write()
		two.Leave()

		one.Continue()
		one.Write()
		one.Leave()
	}}
	lock, err := schemes.ByName("redlock")
	if err != nil {
		log.Fatal(err)
	}
	for _, guard := range []chaos.Guard{chaos.NoGuard, chaos.GuardReadsWrites} {
		_, verdict, err := sim.Play(pause, lock, guard, nil)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s: %s (lost updates: %d, refusals: %d)\n", guard, verdict.Outcome, verdict.LostUpdates, verdict.Refusals)
	}
	// Output:
	// no-guard: breaks (lost updates: 1, refusals: 0)
	// reads+writes: holds (lost updates: 0, refusals: 1)
}
