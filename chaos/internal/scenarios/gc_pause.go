package scenarios

import "github.com/quorumlock/quorumlock/chaos"

var gcPause = chaos.Scenario{
	Name:      "gc-pause",
	Source:    `Kleppmann, "How to do distributed locking", "Protecting a resource with a lock"`,
	About:     "client 1 is paused right before its write; its lease expires; client 2 works; client 1 resumes and writes",
	TTL:       lease,
	AnySystem: true,
	EndsLease: true,
	Expect:    withPublished(chaos.Breaks, withLargerQuorums(chaos.Breaks, onOneAndFive(chaos.GuardsHold()))),
	Play: func(s *chaos.Script) {
		one, two := pauseBeforeWrite(s)
		two.Write()
		two.Leave()
		one.Continue()
		one.Write()
		one.Leave()
	},
}

// pauseBeforeWrite pauses client 1 between its read and its write, and returns once client 2 has
// acquired the lock and read.
func pauseBeforeWrite(s *chaos.Script) (one, two *chaos.Client) {
	one, two = s.Client(1), s.Client(2)
	one.Acquire()
	one.Read()
	one.Stop()
	one.RequireLease()
	one.WaitForLeaseEnd()
	two.Acquire()
	two.Read()
	return one, two
}
