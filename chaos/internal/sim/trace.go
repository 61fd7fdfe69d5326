package sim

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// A Trace records the details, beyond the history, that are needed to visualize a run. Tracing does
// not affect the run.
type Trace struct {
	Keys     []*Key
	Packets  []Packet              // limited to the first maxPackets
	Injected map[int]time.Duration // time of each fault, keyed by its index in the plan

	// LateGrants lists the grants that a client read only after their lease had expired. A waiting
	// client simply retries, so the history does not have them.
	LateGrants []LateGrant

	// Splits lists the times at which the Sentinels replaced an isolated master A. The old master
	// keeps serving its side of the partition, so each split adds a server with that name.
	Splits []time.Duration

	runner  *Runner
	servers map[*master]int    // see Key.Server
	owners  map[string]string  // maps each lock value to its client
	last    map[*master][]*Key // keys last seen by readKeys
	rounds  map[*transport.Request]*tracedRound
}

// A Key records a period during which a master held the lock's key for a client.
type Key struct {
	Master, Client string
	From, To       time.Duration
	Expires        time.Duration   // later than To if the key was deleted or lost
	Fault          chaos.FaultKind // the fault that removed the key or made it expire early, if any
	DeletedBy      string          // the client whose request removed the key, if any
	Server         int             // 0 for the original master, and n for its successor in the nth split
	value          string
}

// A LateGrant is a quorum's grant that its client read after the lease had expired.
type LateGrant struct {
	Client string
	At     time.Duration
}

// A tracedRound counts the grants for one acquire request, which is sent to all masters.
type tracedRound struct {
	start  clock.Reading // on the client's clock
	grants int
}

// A Packet is a client's request or the reply to it.
type Packet struct {
	Client, Master string // an empty Master means the resource
	Reply          bool
	Sent, Takes    time.Duration // Takes is 0 for a lost packet
	Server         int           // as in [Key]
}

const (
	maxPackets  = 4000
	tracedSlots = 3 // enough for any scheme
)

// Run is like [Run] but records a trace in t.
func (t *Trace) Run(scheme chaos.Scheme, plan Plan) Outcome {
	t.reset()
	defer t.runner.Close()
	return t.runner.Run(scheme, plan, t.observe)
}

// Play is like [Play] but records a trace in t.
func (t *Trace) Play(scenario chaos.Scenario, scheme chaos.Scheme, guard chaos.Guard) (chaos.History, check.Verdict, error) {
	t.reset()
	defer t.runner.Close()
	return t.runner.play(scenario, scheme, guard, t.observe)
}

func (t *Trace) reset() {
	*t = Trace{
		Injected: map[int]time.Duration{},
		runner:   &Runner{trace: t},
		servers:  map[*master]int{},
		owners:   map[string]string{},
		last:     map[*master][]*Key{},
		rounds:   map[*transport.Request]*tracedRound{},
	}
}

// observe rereads every master's keys after a fault. It also records the late grant of a client that
// a script paused after the replies had arrived.
func (t *Trace) observe(e chaos.Event) {
	if e.TooLate {
		t.addLateGrant(LateGrant{e.Actor, e.At})
	}
	if e.Fault != "" {
		for _, m := range t.runner.masters {
			t.readKeys(m, "", e.Fault)
		}
	}
}

// promote records that the Sentinels have replaced a master. Usually the successor takes over the
// old master's keys, so that the failover's event ends those that it lacks.
func (t *Trace) promote(old, successor *master) {
	if old.isolated {
		t.Splits = append(t.Splits, old.kernel.now)
	} else {
		t.last[successor], t.last[old] = t.last[old], nil
	}
	t.servers[successor] = len(t.Splits)
}

// readKeys records the changes to m's keys after a request from sender, or after a fault. It attributes
// each change to that sender or fault.
func (t *Trace) readKeys(m *master, sender string, fault chaos.FaultKind) {
	now, before := m.kernel.now, map[string]*Key{}
	// End every open period now. The second loop reopens those whose key still exists.
	for _, k := range t.last[m] {
		if k.To > now {
			k.To, before[k.value] = now, k
		}
	}
	t.last[m] = nil
	for _, h := range m.holders() {
		left := h.End.Sub(m.wall()) + time.Millisecond // a key lives through its last millisecond
		if left <= 0 {
			continue
		}
		if t.owners[h.Value] == "" {
			t.owners[h.Value] = sender
		}
		k := before[h.Value]
		if k == nil {
			k = &Key{Master: m.name, Server: t.servers[m], Client: t.owners[h.Value], From: now, value: h.Value}
			t.Keys = append(t.Keys, k)
		}
		delete(before, h.Value)
		switch expires := now + left; {
		case expires < k.Expires:
			k.Fault = fault
		case expires > k.Expires:
			k.Fault = ""
		}
		k.To, k.Expires = now+left, now+left
		t.last[m] = append(t.last[m], k)
	}
	for _, gone := range before {
		gone.Fault, gone.DeletedBy = fault, sender
	}
}

// sent starts counting the grants for the acquire requests in batch.
func (t *Trace) sent(c *client, batch []transport.Call) {
	for i := range batch {
		if r := batch[i].Request; r.Op == transport.OpAcquire && t.rounds[r] == nil {
			t.rounds[r] = &tracedRound{start: c.clock.Now()}
		}
	}
}

// replied records a [LateGrant] if a reply in batch completes a quorum too late.
func (t *Trace) replied(c *client, batch []transport.Call) {
	scheme := c.world.scheme
	for i := range batch {
		round, reply := t.rounds[batch[i].Request], batch[i].Reply
		if round == nil || reply.Err != nil || reply.Status != transport.Done {
			continue
		}
		round.grants++
		expired := scheme.Validity != nil && c.clock.Now().Since(round.start) >= scheme.Validity(c.TTL)
		if round.grants == scheme.Quorum() && expired {
			t.addLateGrant(LateGrant{c.name, c.world.kernel.now})
		}
	}
}

func (t *Trace) addLateGrant(g LateGrant) {
	if !slices.Contains(t.LateGrants, g) {
		t.LateGrants = append(t.LateGrants, g)
	}
}

// holders returns the values stored in the lock's keys, including expired ones but not
// reservations.
func (m *master) holders() (all []transport.Reader) {
	early := time.Unix(0, 0) // given the current time, Get would delete expired keys
	for slot := range tracedSlots {
		value, life, ok := m.store.Get(transport.SlotKey(lockName, slot), early)
		switch readers, shared := transport.ParseReaders(value); {
		case shared:
			all = append(all, readers.Entries...)
		case transport.IsReservation(value): // not a client's key
		case ok && life == 0: // the key never expires
			all = append(all, transport.Reader{Value: value, End: m.wall().Add(maxScenarioTime)})
		case ok:
			all = append(all, transport.Reader{Value: value, End: early.Add(life)})
		}
	}
	return all
}

// trace records a packet if the run is being traced.
func (l *link) trace(reply bool, takes time.Duration) {
	w := l.client.world
	if w.trace == nil {
		return
	}
	p := Packet{Client: l.client.name, Reply: reply, Sent: w.kernel.now, Takes: takes}
	if l.master != nil {
		p.Master, p.Server = l.master.name, w.trace.servers[l.master]
	}
	w.tracePacket(p)
}

func (w *World) tracePacket(p Packet) {
	if w.trace != nil && len(w.trace.Packets) < maxPackets {
		w.trace.Packets = append(w.trace.Packets, p)
	}
}
