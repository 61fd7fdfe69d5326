//go:build long && !race

package model

import (
	"fmt"
	"testing"
)

// This model has three masters and a few clients that compete for one lock, and the tests search all
// of its states. A round is one request to all masters, whose grants the client counts. A repair is
// the request with which a holder sets its key on a master that lacks it.
//
// In the methods, c is the index of a client and i that of a master. A method that is a step of the
// model reports whether that step is possible.

// At most one client considers the lock valid at any time, while all clocks run at the same rate
// and no master loses a key.
func TestLeaseHasOneHolder(t *testing.T) {
	for _, b := range []leaseBounds{{clients: 2, ttl: 3}, {clients: 3, ttl: 2}} {
		t.Run(b.String(), func(t *testing.T) { requireSafe(t, newLease(b, noLeaseDefect)) })
	}
}

// The search finds two holders as soon as one rule is missing.
func TestLeaseNeedsEachRule(t *testing.T) {
	tests := []struct {
		name   string
		defect leaseDefect
		bounds leaseBounds
	}{
		{
			name:   "an extension sets the expiry, even to an earlier time",
			defect: extensionShortens,
			bounds: leaseBounds{clients: 2, ttl: 3},
		},
		{
			name:   "a release deletes the key, whatever its value",
			defect: releaseIgnoresValue,
			bounds: leaseBounds{clients: 3, ttl: 2},
		},
		{
			name:   "a repair sets the key, whatever its value",
			defect: repairIgnoresValue,
			bounds: leaseBounds{clients: 2, ttl: 2},
		},
		{
			name:   "the lease counts from the reply, not from before the request",
			defect: leaseFromReply,
			bounds: leaseBounds{clients: 2, ttl: 2},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) { requireCounterexample(t, newLease(tt.bounds, tt.defect)) })
	}
}

// leaseDefect is an incorrect variant of the protocol.
type leaseDefect int

const (
	noLeaseDefect leaseDefect = iota
	extensionShortens
	releaseIgnoresValue
	repairIgnoresValue
	leaseFromReply

	// The defects of rejoin_test.go.
	uptimeBeforeVote
	youngMajorityCounts
	youngExtensionCounts

	// onlyAcquiresWait is no defect, but selects the default rule. It can be added to a defect of
	// rejoin_test.go.
	onlyAcquiresWait leaseDefect = 1 << 8
)

// leaseBounds limits the size of the model.
type leaseBounds struct {
	clients int // up to maxClients
	ttl     int // an acquire's TTL, in ticks, up to maxTTL
}

func (b leaseBounds) String() string { return fmt.Sprintf("%d clients, %d ticks", b.clients, b.ttl) }

const (
	maxClients = 3
	maxTTL     = 3
)

// A lease is one state of the model. All times are in ticks from now, so the number of states is
// finite, and they cover runs of any length.
//
// Each client acquires the lock once. Every acquisition has a value of its own, so a client that
// acquires again is another client here.
type lease struct {
	masters [masterCount]leaseMaster
	clients [maxClients]leaseClient
}

// A leaseMaster has the lock's key.
type leaseMaster struct {
	holder uint8 // 1 + the client whose value the key has; 0 = there is no key
	left   uint8 // ticks until the key expires
	yes    uint8 // bit c: the open round of client c counts a grant of this master
	young  uint8 // ticks until the votes of this master count, after a restart
	wasOld uint8 // bit c: client c has read, in its open round, that this master is not young
}

// A leaseClient is one client, with every request that it has ever sent.
//
// The network may deliver a request at any time after it was sent, in any order, and any number of
// times. So each master may run each request of the set in every later state. Lost replies need no
// step of their own, because a client may always ignore that it has a majority.
type leaseClient struct {
	phase phase
	valid uint8    // ticks for which the client considers the lock valid
	round request  // the acquire or extension whose replies the client counts; 0 = none
	age   uint8    // ticks since it sent that round
	sent  requests // all requests that it has sent so far
}

// A phase is how far a client has come with its only acquisition.
type phase uint8

const (
	idle phase = iota
	acquiring
	holding
	ended // the client released the lock or gave up, or the lease ended
)

// A request is the sum of an operation and a TTL in ticks, such as extend + 2.
// The operations are multiples of maxTTL + 1, so that every request is a distinct number below 16, and
// a set of requests fits in a uint16.
type request uint8

const (
	acquire request = (maxTTL + 1) * iota
	extend
	repair
	release
)

func (r request) op() request { return r - request(r.ttl()) }
func (r request) ttl() uint8  { return uint8(r % (maxTTL + 1)) }

func (r request) String() string {
	name := [...]string{"acquire", "extension", "repair", "release"}[r/(maxTTL+1)]
	if r.ttl() == 0 {
		return name
	}
	return fmt.Sprintf("%s for %d ticks", name, r.ttl())
}

// requests is a set, with bit r for request r.
type requests uint16

func (set requests) has(r request) bool { return set>>r&1 == 1 }
func (set *requests) add(r request)     { *set |= 1 << r }

// newLease returns the model of clients that acquire, extend, repair and release one lock.
func newLease(b leaseBounds, defect leaseDefect) *machine[lease] {
	m := &machine[lease]{violation: lease.violation, canonical: lease.canonical}
	m.add((*lease).tick, "a tick passes")

	for c := range b.clients {
		name := clientName(c)
		acquisition := acquire + request(b.ttl)
		m.add(func(s *lease) bool { return s.acquire(c, acquisition) }, "%s sends an %v", name, acquisition)
		m.add(func(s *lease) bool { return s.win(c, defect) }, "%s has a majority, and considers the lock valid", name)
		m.add(func(s *lease) bool { return s.release(c) }, "%s gives up the lock, and sends a release", name)

		possible := []request{acquisition, release}
		for ttl := request(1); ttl <= request(b.ttl); ttl++ {
			m.add(func(s *lease) bool { return s.extend(c, extend+ttl) }, "%s sends an %v", name, extend+ttl)
			possible = append(possible, extend+ttl, repair+ttl)
		}

		for _, r := range possible {
			for i := range masterCount {
				m.add(func(s *lease) bool { return s.deliver(c, r, i, defect) },
					"%s's %v reaches %s", name, r, masterName(i))
			}
		}
	}
	return m
}

// deliver makes master i run a request that client c has sent at any earlier time.
func (s *lease) deliver(c int, r request, i int, defect leaseDefect) bool {
	client, master := &s.clients[c], &s.masters[i]
	if !client.sent.has(r) {
		return false
	}
	done := master.run(uint8(c+1), r, defect)
	// A grant counts only for the open round, and not during a rejoin delay (see rejoin_test.go).
	if done && r == client.round && s.counts(c, i, defect) {
		master.yes |= 1 << c
	}
	return true
}

// run mirrors the script in internal/transport/scripts. It reports whether the reply is "done".
func (m *leaseMaster) run(value uint8, r request, defect leaseDefect) bool {
	free, ours := m.holder == 0, m.holder == value
	switch r.op() {
	case acquire:
		if free {
			m.holder, m.left = value, r.ttl()
		}
		return free || ours
	case extend:
		if ours && (r.ttl() > m.left || defect == extensionShortens) {
			m.left = r.ttl()
		}
		return ours
	case repair:
		if free || (!ours && defect == repairIgnoresValue) {
			m.holder, m.left = value, r.ttl()
		}
		return free || ours
	default: // release
		if ours || defect == releaseIgnoresValue {
			m.holder, m.left = 0, 0
		}
		return ours
	}
}

// acquire starts client c's only acquisition.
func (s *lease) acquire(c int, r request) bool {
	outOfOrder := c > 0 && s.clients[c-1].phase == idle // the clients are alike, so one order is enough
	if s.clients[c].phase != idle || outOfOrder {
		return false
	}
	s.clients[c].phase = acquiring
	s.begin(c, r)
	return true
}

// extend begins a new round, whatever became of the one before. As in the code, a client does not
// ask for less than it has.
func (s *lease) extend(c int, r request) bool {
	if s.clients[c].phase != holding || r.ttl() <= s.clients[c].valid {
		return false
	}
	s.begin(c, r)
	return true
}

// win ends a round that a majority has granted.
func (s *lease) win(c int, defect leaseDefect) bool {
	client := &s.clients[c]
	var granted masterSet
	for i, m := range s.masters {
		granted |= masterSet(m.yes>>c&1) << i
	}
	wins := mayAcquire
	if client.round.op() == extend {
		wins = mayExtend
	}
	if client.round == 0 || !wins(granted) {
		return false
	}

	client.phase, client.valid = holding, client.round.ttl()-client.age
	if defect == leaseFromReply {
		client.valid = client.round.ttl()
	}
	// The client may repair at any time, for the rest of the lease, so all repairs with a TTL from 1
	// to client.valid count as sent.
	for ttl := range request(client.valid) {
		client.sent.add(repair + 1 + ttl)
	}
	s.endRound(c)
	return true
}

// release makes client c give up its lock or its attempt.
func (s *lease) release(c int) bool {
	client := &s.clients[c]
	if client.phase == idle || client.sent.has(release) {
		return false
	}
	client.sent.add(release)
	s.end(c)
	return true
}

// begin opens a round for request r.
func (s *lease) begin(c int, r request) {
	s.endRound(c)
	s.clients[c].round = r
	s.clients[c].sent.add(r)
}

// endRound discards client c's open round and its votes.
func (s *lease) endRound(c int) {
	s.clients[c].round, s.clients[c].age = 0, 0
	for i := range s.masters {
		s.masters[i].yes &^= 1 << c
		s.masters[i].wasOld &^= 1 << c
	}
}

// end makes client c's lock invalid for good.
func (s *lease) end(c int) {
	s.endRound(c)
	s.clients[c].phase, s.clients[c].valid = ended, 0
}

// tick moves all clocks, those of the masters and those of the clients.
func (s *lease) tick() bool {
	for i := range s.masters {
		m := &s.masters[i]
		if m.holder != 0 {
			m.left--
			if m.left == 0 {
				m.holder = 0
			}
		}
		m.young = countDown(m.young)
	}

	for c := range s.clients {
		client := &s.clients[c]
		if client.round != 0 {
			client.age++
			if client.age == client.round.ttl() {
				s.endRound(c) // a majority would come too late
			}
		}
		if client.phase == holding {
			client.valid--
			if client.valid == 0 {
				s.end(c)
			}
		}
	}
	return true
}

func (s lease) violation() string {
	holder := ""
	for c, client := range s.clients {
		switch {
		case client.valid == 0: // not a holder
		case holder == "":
			holder = clientName(c)
		default:
			return fmt.Sprintf("%s and %s both consider the lock valid", holder, clientName(c))
		}
	}
	return ""
}

func (s lease) canonical() lease {
	s.masters = sorted(s.masters, func(m leaseMaster) uint64 {
		return uint64(m.holder)<<32 | uint64(m.left)<<24 | uint64(m.yes)<<16 | uint64(m.young)<<8 | uint64(m.wasOld)
	})
	return s
}
