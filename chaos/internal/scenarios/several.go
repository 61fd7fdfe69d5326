package scenarios

import "github.com/quorumlock/quorumlock/chaos"

// Scenarios for locks with multiple holders.

var fourthHolder = chaos.Scenario{
	Name:   "fourth-holder",
	Source: `docs/design/proofs/slots.md, "Why a majority is not enough"`,
	About:  "five clients simultaneously request a lock that allows 3 holders; nothing fails, but each client is close to a different set of masters",
	TTL:    10 * lease, // no client waits for it to expire
	Expect: map[string]chaos.Expectation{
		"majority-semaphore": {chaos.NoGuard: chaos.Breaks},
		"redlock-slots":      {chaos.NoGuard: chaos.Holds},
	},
	Play: func(s *chaos.Script) {
		distance := s.TTL / 50
		var clients []*chaos.Client
		for i, far := range [][]string{{"D", "E"}, {"A", "E"}, {"A", "B"}, {"B", "C"}, {"C", "D"}} {
			clients = append(clients, s.Client(i+1))
			clients[i].SetDistance(distance, far...)
		}
		s.Note("each master is close to three clients, and each client is close to a majority")
		s.Race(distance/2, clients...)
		for _, c := range clients {
			if !c.Inside() {
				s.Wait(2 * distance) // let failed attempts release their keys
				c.TryAcquire()
			}
		}
		least := 3
		if s.Scheme == "majority-semaphore" {
			// If there is no fourth holder, the run is inconclusive: the machine was so busy that
			// high-latency requests overtook low-latency ones.
			least++
		}
		s.ExpectHolders(least)
		for _, c := range clients {
			c.Leave()
		}
	},
}

var lateWriter = chaos.Scenario{
	Name:      "late-writer",
	Source:    `docs/design/proofs/readers.md, "The proof for readers"`,
	About:     "a writer is paused right before its write; its lease expires; two readers share the lock; the writer resumes and writes",
	TTL:       lease,
	EndsLease: true,
	Expect: map[string]chaos.Expectation{
		"redlock-shared": {
			chaos.NoGuard:          chaos.Breaks,
			chaos.GuardWrites:      chaos.Breaks,
			chaos.GuardReadsWrites: chaos.Holds,
		},
	},
	Play: func(s *chaos.Script) {
		writer := s.Client(1)
		readers := []*chaos.Client{s.Client(3), s.Client(4)} // clients 1 and 2 are writers
		writer.Acquire()
		writer.Read()
		writer.Stop()
		writer.RequireLease()
		writer.WaitForLeaseEnd()
		for _, r := range readers {
			r.Acquire()
			r.Read()
		}
		writer.Continue()
		writer.Write()
		writer.Leave()
		s.ExpectHolders(len(readers))
		for _, r := range readers {
			r.Read()
			r.Leave()
		}
	},
}
