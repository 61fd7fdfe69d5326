package sim

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// A Plan fully determines a run. [Plan.String] formats it as a single line, which [ParsePlan]
// parses.
type Plan struct {
	Scheme   string
	Masters  int    // number of masters; 0 means the scheme's default
	Fault    string // name of the fault being searched
	Guard    chaos.Guard
	Workload chaos.Workload
	Clients  int
	Rounds   int           // number of times each client acquires the lock
	Work     time.Duration // time from read to write, on the client's clock; may be 0
	Seed     uint64
	Faults   []Injection

	// Waits lets a [chaos.Waiter] use its own waiting strategy. Otherwise every client polls with
	// single attempts.
	Waits bool

	// Callers is the number of callers that share each client, if there are several. They wait in the
	// client's queue, and can form relays.
	Callers int

	// Bare makes the clients send their tokens without a holder; see [chaos.HolderOf].
	Bare bool

	Sentinel *chaos.Sentinel // if non-nil, master A is a Sentinel group with these settings

	Service // if set, replaces Workload and Rounds
}

func (p Plan) callersPerClient() int { return max(p.Callers, 1) }

// An Injection schedules a fault either just before one of a client's steps, such as a request or a
// reply, or at a fixed time.
type Injection struct {
	Client string
	Step   int // the client's step number, starting at 1
	Fault  string
	Master string        // empty unless the fault targets a master
	Amount time.Duration // duration or clock jump; 0 if the fault takes neither

	// At and BeforeWrite are alternatives to Step. Unlike a step number, they mean the same thing
	// for every scheme.
	At          time.Duration // time since the start of the run
	BeforeWrite bool          // between the client's lease check and its first write
}

// atStart is a time that precedes any client's first request.
const atStart = time.Nanosecond

// setsClientClock reports whether the injection skews a client's clock from the start of the run.
func (i Injection) setsClientClock() bool { return i.Fault == "client-clock" && i.At == atStart }

// isMainFault reports whether the injection is neither a partition nor an initial clock skew, which
// the search adds to the plans of many faults.
func (i Injection) isMainFault() bool { return i.Fault != "cut" && !i.setsClientClock() }

// when formats the step or time as it appears in a plan.
func (i Injection) when() string {
	switch {
	case i.BeforeWrite:
		return "write"
	case i.At > 0:
		return i.At.String()
	}
	return strconv.Itoa(i.Step)
}

// String formats the injection as CLIENT@WHEN:FAULT[,MASTER][,DURATION].
func (i Injection) String() string {
	s := fmt.Sprintf("%s@%s:%s", i.Client, i.when(), i.Fault)
	if i.Master != "" {
		s += "," + i.Master
	}
	if i.Amount != 0 {
		s += "," + i.Amount.String()
	}
	return s
}

// String formats the plan as a single line accepted by [ParsePlan].
func (p Plan) String() string {
	load := fmt.Sprintf("%dx%d", p.Clients, p.Rounds)
	if p.Work != 0 {
		load += "x" + p.Work.String()
	}
	if p.Masters != 0 {
		p.Scheme += "/" + strconv.Itoa(p.Masters)
	}
	words := []string{p.Scheme, p.Fault, string(p.Guard), string(p.Workload), load, strconv.FormatUint(p.Seed, 10)}
	words = append(words, p.Settings()...)
	for _, i := range p.Faults {
		words = append(words, i.String())
	}
	return strings.Join(words, " ")
}

// FaultCount returns the number of independent faults in the plan. All of a client's cut links
// count as a single network partition.
func (p Plan) FaultCount() int {
	n := 0
	partitioned := map[string]bool{}
	for _, f := range p.Faults {
		if f.definition().isPermanentCut() {
			partitioned[f.Client] = true
		} else {
			n++
		}
	}
	return n + len(partitioned)
}

// ParsePlan parses a plan in the format produced by [Plan.String].
func ParsePlan(text string) (Plan, error) {
	words := strings.Fields(text)
	const form = "expected SCHEME[/MASTERS] FAULT GUARD WORKLOAD CLIENTSxROUNDS[xWORK] SEED, followed by any faults"
	switch {
	case len(words) == 0:
		return Plan{}, fmt.Errorf("the plan is empty: %s", form)
	case len(words) < 6:
		return Plan{}, fmt.Errorf("plan %q is incomplete: %s", text, form)
	}
	scheme, masters, counted := strings.Cut(words[0], "/")
	p := Plan{Scheme: StoredScheme(scheme), Fault: StoredFault(words[1])}
	if p.Masters, _ = strconv.Atoi(masters); counted && (p.Masters < 1 || p.Masters > chaos.MaxMasters) {
		return Plan{}, fmt.Errorf("plan %q: the number of masters is %q, but must be from 1 to %d", text, masters, chaos.MaxMasters)
	}
	if fault, err := FaultByName(p.Fault); err == nil { // just a label, so any name is allowed
		p.Fault = fault.Name
	}
	clients, rounds, _ := strings.Cut(words[4], "x")
	rounds, work, worked := strings.Cut(rounds, "x")
	if worked {
		d, err := time.ParseDuration(work)
		if err != nil || d < 0 {
			return Plan{}, fmt.Errorf("plan %q: %q is not a duration", text, work)
		}
		p.Work = d
	}
	var err1, err2, err3 error
	p.Clients, err1 = strconv.Atoi(clients)
	p.Rounds, err2 = strconv.Atoi(rounds)
	p.Seed, err3 = strconv.ParseUint(words[5], 10, 64)
	inRange := 1 <= p.Clients && p.Clients <= maxServiceClients && 1 <= p.Rounds && p.Rounds <= maxRounds
	if err1 != nil || err2 != nil || err3 != nil || !inRange {
		return Plan{}, fmt.Errorf("plan %q: invalid %q or %q: expected CLIENTSxROUNDS (1 to %d clients, 1 to %d rounds) and a numeric seed",
			text, words[4], words[5], maxServiceClients, maxRounds)
	}
	var err error
	if p.Guard, err = chaos.GuardByName(StoredGuard(words[2])); err != nil {
		return Plan{}, fmt.Errorf("plan %q: %w", text, err)
	}
	if p.Workload, err = chaos.WorkloadByName(words[3]); err != nil {
		return Plan{}, fmt.Errorf("plan %q: %w", text, err)
	}
	for _, word := range words[6:] {
		if err := p.parseWord(word); err != nil {
			return Plan{}, fmt.Errorf("plan %q: %w", text, err)
		}
	}
	if err := p.checkSettings(); err != nil {
		return Plan{}, fmt.Errorf("plan %q: %w", text, err)
	}
	return p, nil
}

// parseWord parses a setting or a fault and adds it to the plan.
func (p *Plan) parseWord(word string) error {
	if !strings.ContainsAny(word, "@:") {
		return p.parseSetting(word)
	}
	i, err := parseInjection(word)
	if err != nil {
		return err
	}
	if client, err := strconv.Atoi(i.Client); err != nil || client < 1 || client > p.Clients {
		return fmt.Errorf("fault %q: there is no client %s", word, i.Client)
	}
	if p.Masters > 0 && i.Master >= MasterName(p.Masters) {
		return fmt.Errorf("fault %q: there is no master %s", word, i.Master)
	}
	p.Faults = append(p.Faults, i)
	return nil
}

const (
	maxClients        = 9
	maxServiceClients = 128
	maxRounds         = 9
	maxCallers        = 20
)

// parseInjection parses a fault of the form CLIENT@WHEN:FAULT[,MASTER][,DURATION].
func parseInjection(word string) (Injection, error) {
	bad := fmt.Errorf("fault %q: expected CLIENT@WHEN:FAULT[,MASTER][,DURATION], where WHEN is a step, a time after 0s, or write", word)
	where, what, ok := strings.Cut(word, ":")
	var i Injection
	var step string
	i.Client, step, _ = strings.Cut(where, "@")
	// Try all three forms of WHEN. A form that does not match leaves its field zero.
	n, err := strconv.Atoi(step)
	i.At, _ = time.ParseDuration(step)
	i.BeforeWrite = step == "write"
	if !ok || err != nil && i.At <= 0 && !i.BeforeWrite {
		return i, bad
	}
	i.Step = n
	fields := strings.Split(what, ",")
	kind, err := injectionByName(fields[0])
	if err != nil {
		return i, err
	}
	i.Fault = kind.name
	for _, field := range fields[1:] {
		switch d, err := time.ParseDuration(field); {
		case err == nil:
			i.Amount = d
		case len(field) == 1 && field[0] >= 'A' && field[0] < 'A'+chaos.MaxMasters:
			i.Master = field
		default:
			return i, bad
		}
	}
	if kind.onMaster != (i.Master != "") || !kind.amount.fits(i.Amount) {
		return i, bad
	}
	return i, nil
}
