package soak

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
)

// A Fault is a scheduled fault. All of a phase's faults are planned before the phase starts.
type Fault struct {
	At        time.Duration // offset from the start of the phase
	Kind      string
	Client    int             // 1-based client number, or 0 for a master fault
	Masters   []string        // affected masters, if any
	For       time.Duration   // time until the fault is undone
	Amount    time.Duration   // size of the clock step or packet delay
	Point     chaos.Point     // where to suspend the client; "" means anywhere
	Direction proxy.Direction // direction dropped by a one-way partition
}

func (f Fault) String() string {
	client := ""
	if f.Client > 0 {
		client = fmt.Sprintf("client %d: ", f.Client)
	}
	return fmt.Sprintf("%.3fs %s%s", f.At.Seconds(), client, f.details())
}

// details describes the fault, omitting its start time and client.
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

// A phase selects the phases of a soak in which a fault kind may occur. Tokens survive any single
// fault and any pair of faults but one: data loss on a master combined with a clock that is behind
// the largest token (docs/design/proofs/tokens.md, "If a master loses its counters"). Those two are
// therefore confined to separate phases.
type phase int

const (
	everyPhase    phase = iota
	dataLossPhase       // first, third and so on
	clockPhase          // second, fourth and so on
)

// phaseOf returns the type of the phase with the given zero-based number. With KeepClientClocks,
// there are no clock phases.
func (c Config) phaseOf(number int) phase {
	if c.KeepClientClocks || number%2 == 0 {
		return dataLossPhase
	}
	return clockPhase
}

// A layout lists the masters by name. Durable masters keep their data across a restart; volatile
// masters lose it.
type layout struct{ all, durable, volatile []string }

// layoutOf returns a layout of n masters. Two are volatile, but never more than half.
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

// plan returns the faults for a phase, determined solely by the seed and the settings. A client's
// faults never overlap. Neither do the faults of the masters as a group, so at most one master is
// down, paused or skewed at a time.
func (c Config) plan(number int) []Fault {
	random := rand.New(rand.NewPCG(c.Seed, uint64(number)))
	var all []Fault
	for client := 0; client <= c.Clients; client++ { // 0 stands for the masters
		p := planner{random, layoutOf(c.Scheme.Masters), c.TTL, client}
		pause := 4 * c.TTL // minimum gap between faults; longer for clients, as there are many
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

// A planner chooses the faults for one client, or for the masters if client is 0.
type planner struct {
	*rand.Rand
	layout
	ttl    time.Duration
	client int
}

// choose returns a random fault, weighted by kind, from those allowed in the given phase.
func (p planner) choose(current phase) Fault {
	var weighted []kind
	for _, k := range kinds() {
		lacksMaster := k.needsVolatile && len(p.volatile) == 0
		if k.targetsMaster == (p.client == 0) && (k.in == everyPhase || k.in == current) && !lacksMaster {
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

// someMasters returns a random non-empty subset of the masters, no larger than most.
func (p planner) someMasters(most int) []string {
	names := slices.Clone(p.all)
	p.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	names = names[:1+p.IntN(most)]
	slices.Sort(names)
	return names
}

// oneOf returns a slice containing one random element of names.
func (p planner) oneOf(names []string) []string { return names[p.IntN(len(names)):][:1] }

// forwardOrBack returns d or -d at random.
func (p planner) forwardOrBack(d time.Duration) time.Duration {
	if p.IntN(2) == 0 {
		return -d
	}
	return d
}
