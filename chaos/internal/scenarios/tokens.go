package scenarios

import "github.com/quorumlock/quorumlock/chaos"

// Scenarios about tokens and guards.

var casToken = chaos.Scenario{
	Name:   "cas-token",
	Source: `antirez, "Is Redlock safe?": a random token, and compare-and-set at the resource`,
	About:  "client 1 is paused past its lease; an unordered token protects the data if the resource compares it, but may lock out the rightful holder",
	TTL:    lease,
	Expect: map[string]chaos.Expectation{
		"single": randomTokens, "redlock-published": randomTokens, "redlock-one": randomTokens, "redlock": randomTokens,
	},
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		one.Acquire()
		if s.Guard == chaos.GuardMark {
			lateMark(s, one, two)
		} else {
			earlyCheck(s, one, two)
		}
	},
}

// The guard compares and writes atomically, so no update is lost, but it may refuse the rightful
// holder.
var randomTokens = chaos.Expectation{chaos.NoGuard: chaos.Breaks, chaos.GuardMark: chaos.Holds}

// earlyCheck has client 1 check its lease in a separate step before writing. By the time it writes,
// the result is stale.
func earlyCheck(s *chaos.Script, one, two *chaos.Client) {
	one.Read()
	one.Check()
	one.Stop()
	one.RequireLease()
	one.WaitForLeaseEnd()
	two.Acquire()
	two.Read()
	two.Check()
	two.Write()
	two.Leave()
	one.Continue()
	if one.Inside() {
		s.Note("client 1 relies on its check from before the pause, and the resource does not check tokens")
	}
	one.Write()
	one.Leave()
}

// lateMark has client 1 mark the resource between two writes by client 2, the current holder. The
// resource then refuses client 2.
func lateMark(s *chaos.Script, one, two *chaos.Client) {
	one.Stop()
	one.RequireLease()
	one.WaitForLeaseEnd()
	two.Acquire()
	two.Read()
	s.Note("the read leaves client 2's mark on the resource, so only client 2 may write")
	two.Write()
	one.Continue()
	one.Read()
	s.Note("the late read moves the mark to client 1: this guard cannot tell that its mark is the older one")
	two.Write()
	if two.Refused() && two.InLease() {
		s.Note("the resource REFUSED THE RIGHTFUL HOLDER: client 2 has the lock, but client 1 has the mark")
	}
	two.Leave()
	one.Write()
	if !one.Refused() {
		s.Note("client 1 wrote without the lock, but it had read the latest value, so no update is lost")
	}
	one.Leave()
}

// farAhead is a counter value ahead of every clock: the year 2096, in microseconds.
const farAhead = 4e15

var sameLockTwoGrants = chaos.Scenario{
	Name:       "same-lock-two-grants",
	Source:     "this project: why a master confirms a token only for the current holder (docs/design/proofs/tokens.md)",
	About:      "client 1 is paused before it confirms its token; its keys expire early; client 2 gets the same token; client 1 confirms",
	MinServers: 5,
	TTL:        lease * 5,
	Expect: map[string]chaos.Expectation{
		"redlock": chaos.Everywhere(chaos.Holds),
	},

	Durable:          true,
	StepsMasterClock: true,
	Play: func(s *chaos.Script) {
		majority, minority := s.Majority(), s.Minority()
		s.Require(len(minority) > 0, "the lock has no master to spare")
		if !s.Running() {
			return
		}
		one, two := s.Client(1), s.Client(2)
		onlyOne, onlyTwo := majority[len(majority)-1], minority[0] // C and D of five masters

		// Client 1 sees differing counters. It takes its token from the master that only it
		// reaches, and must confirm it on the others.
		s.SetCounter(farAhead, onlyOne, onlyTwo)
		one.Partition(minority...)
		one.StopInAcquire(chaos.BeforeConfirm)
		for _, master := range majority {
			s.StepClock(master, 2*s.TTL)
		}

		// Client 2 gets the same token from the master that only it reaches.
		two.Partition(append([]string{onlyOne}, minority[1:]...)...)
		acquireNextToken(s, two)
		two.Read()
		one.Continue()
		// Client 1 cannot see client 2's quorum, so it retries for a while. If client 2's lease
		// expires in the meantime, client 1 legitimately gets the lock and the run is inconclusive.
		two.RequireLease()
		one.Read()
		two.Write()
		one.Write()
		two.Leave()
		one.Leave()
	},
}

var oversell = chaos.Scenario{
	Name:      "oversell",
	Source:    "this project: more buyers than items",
	About:     "4 buyers try to buy 220 items from a stock of 100; one buyer is paused before its write, for longer than the lease",
	TTL:       lease,
	AnySystem: true,
	EndsLease: true,
	Workload:  chaos.Stock,
	Items:     inStock,
	Expect: map[string]chaos.Expectation{
		"no-lock":     chaos.TokensInsufficient(),
		"local-mutex": chaos.TokensInsufficient(),
		"single":      chaos.GuardsHold(),
		"redlock-one": chaos.GuardsHold(),
		"redlock":     chaos.GuardsHold(),
	},
	Play: func(s *chaos.Script) {
		first := s.Client(1)
		others := []*chaos.Client{s.Client(2), s.Client(3), s.Client(4)}
		first.StartWorkloadAndStop(timesEach)
		for _, buyer := range others {
			buyer.StartWorkload(timesEach)
		}
		s.Wait(2 * s.TTL)
		s.WaitForWrite()
		first.Continue()
		sold := first.WaitWorkload()
		for _, buyer := range others {
			sold += buyer.WaitWorkload()
		}
		s.Note("%d items sold from a stock of %d", sold, inStock)
	},
}

const (
	inStock   = 100
	timesEach = 55
)
