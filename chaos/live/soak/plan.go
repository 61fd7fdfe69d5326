package soak

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/proxy"
)

// Fault is one planned fault. The plan is complete before its phase starts.
type Fault struct {
	At        time.Duration // since the start of the phase
	Kind      string
	Client    int             // 1 and so on; 0 for a fault of a master
	Masters   []string        // that are affected, if any
	For       time.Duration   // until it is undone
	Amount    time.Duration   // how far a clock is stepped, or how long packets are delayed
	Point     chaos.Point     // where a client is stopped; "" for any place
	Direction proxy.Direction // of the packets that are lost, if only one direction is cut
}

func (f Fault) String() string {
	client := ""
	if f.Client > 0 {
		client = fmt.Sprintf("client %d: ", f.Client)
	}
	return fmt.Sprintf("%.3fs %s%s", f.At.Seconds(), client, f.details())
}

// details describes the fault without its time and its client.
func (f Fault) details() string {
	var b strings.Builder
	b.WriteString(f.Kind)
	if len(f.Masters) > 0 {
		fmt.Fprintf(&b, ", masters %s", strings.Join(f.Masters, ""))
	}
	if f.For > 0 {
		fmt.Fprintf(&b, " for %v", f.For)
	}
	if f.Amount != 0 {
		fmt.Fprintf(&b, " by %+v", f.Amount)
	}
	if f.Point != "" {
		fmt.Fprintf(&b, " at %s", f.Point)
	}
	if f.Kind == oneWayCut.name {
		fmt.Fprintf(&b, " of %v", f.Direction)
	}
	return b.String()
}

// phase says in which phases a kind of fault happens. Tokens survive any of these faults, and any two at once except one pair: a
// master that has lost its data, and a clock that is behind the largest token (docs/design/proofs/tokens.md, "If a master loses its counters"). So the
// two never happen in the same phase.
type phase int

const (
	everyPhase    phase = iota
	dataLossPhase       // the first, the third and so on
	clockPhase          // the others
)

func (c Config) phaseOf(number int) phase {
	if c.KeepClientClocks || number%2 == 0 {
		return dataLossPhase
	}
	return clockPhase
}

// A layout has the names of the masters. The durable ones keep their data across a restart, and the volatile ones lose it.
type layout struct{ all, durable, volatile []string }

// layoutOf makes two of n masters volatile, but at most half of them.
func layoutOf(n int) (l layout) {
	for i := range n {
		l.all = append(l.all, masters.Name(i))
	}
	durable := n - min(2, n/2)
	l.durable, l.volatile = l.all[:durable], l.all[durable:]
	return l
}

func (l layout) persistence() []masters.Persistence {
	return append(slices.Repeat([]masters.Persistence{masters.AOFAlways}, len(l.durable)),
		slices.Repeat([]masters.Persistence{masters.NoPersistence}, len(l.volatile))...)
}

// plan returns the faults of a phase. It depends only on the seed and the settings. Each client has one fault after the other, and
// so have the masters together: never are two masters down, paused or with a wrong clock.
func (c Config) plan(number int) []Fault {
	random := rand.New(rand.NewPCG(c.Seed, uint64(number)))
	var all []Fault
	for client := 0; client <= c.Clients; client++ {
		p := planner{random, layoutOf(c.Scheme.Masters), c.TTL, client}
		pause := 4 * c.TTL // between two faults of one client, of which there are many
		if client == 0 {
			pause = c.TTL
		}
		for at := p.between(c.TTL, 8*c.TTL); at < c.Phase; {
			f := p.choose(c.phaseOf(number))
			f.At = at
			all = append(all, f)
			at += f.For + p.between(pause, 5*pause)
		}
	}
	slices.SortStableFunc(all, func(a, b Fault) int { return cmp.Compare(a.At, b.At) })
	return all
}

// planner chooses the faults of one client, or of the masters if client is 0.
type planner struct {
	*rand.Rand
	layout
	ttl    time.Duration
	client int
}

// choose returns a fault of a kind that happens in a phase. It chooses the kinds by their weights.
func (p planner) choose(in phase) Fault {
	var weighted []kind
	for _, k := range kinds() {
		lacksMaster := k.needsVolatile && len(p.volatile) == 0
		if k.ofMaster == (p.client == 0) && (k.in == everyPhase || k.in == in) && !lacksMaster {
			weighted = append(weighted, slices.Repeat([]kind{k}, k.weight)...)
		}
	}
	k := weighted[p.IntN(len(weighted))]
	f := Fault{Kind: k.name, Client: p.client}
	k.plan(p, &f)
	return f
}

func (p planner) between(least, most time.Duration) time.Duration {
	return least + time.Duration(p.Int64N(int64(most-least))).Round(time.Millisecond)
}

// someMasters returns between one and most masters.
func (p planner) someMasters(most int) []string {
	names := slices.Clone(p.all)
	p.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	names = names[:1+p.IntN(most)]
	slices.Sort(names)
	return names
}

// oneOf returns one of some masters.
func (p planner) oneOf(names []string) []string { return names[p.IntN(len(names)):][:1] }

// forwardOrBack returns d or -d.
func (p planner) forwardOrBack(d time.Duration) time.Duration {
	if p.IntN(2) == 0 {
		return -d
	}
	return d
}
