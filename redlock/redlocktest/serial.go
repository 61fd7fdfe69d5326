package redlocktest

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
)

// An outcome holds the call results and final state of a run.
type outcome struct {
	order   string // name of the serial order, if any
	calls   [2]result
	state   any
	checked error // the result of Scenario.Check
}

// A result is what one call exposed to its caller.
type result struct {
	ran      bool
	err      error
	observed []any
	declined bool // another process held the lock, and the call returned without changing anything
}

func (call result) succeeded() bool { return call.ran && call.err == nil }

// explains reports whether other is indistinguishable from the serial outcome o.
func (o outcome) explains(other outcome) bool {
	return o.fitsResults(other) && reflect.DeepEqual(o.state, other.state)
}

// fitsResults reports whether every call that succeeded in other, except those that declined, also
// succeeded in o and observed the same values.
func (o outcome) fitsResults(other outcome) bool {
	for role, call := range other.calls {
		if !call.succeeded() || call.declined {
			continue
		}
		serial := o.calls[role]
		if !serial.succeeded() || !reflect.DeepEqual(serial.observed, call.observed) {
			return false
		}
	}
	return true
}

func (o outcome) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "%+v", o.state)
	for role, call := range o.calls {
		if call.succeeded() && call.observed != nil {
			fmt.Fprintf(&text, ", %s observes %+v", roleNames[role], call.observed)
		}
	}
	return text.String()
}

// serialOrders lists the ways to run the calls without overlap. Other code depends on the positions
// of the entries.
var serialOrders = []struct {
	name  string
	roles []int
}{
	{"neither call", nil},
	{"A alone", []int{0}},
	{"B alone", []int{1}},
	{"A, then B", []int{0, 1}},
	{"B, then A", []int{1, 0}},
}

// runBaseline runs the calls without faults to learn their steps and the valid outcomes. It returns
// an error for a test that could never fail.
func (e *explorer) runBaseline() error {
	runs, err := e.runSerialOrders(serialMode{thorough: true})
	if err != nil {
		return err
	}
	if err := e.learnSerialOrders(); err != nil {
		return err
	}
	for role, name := range roleNames {
		if !slices.ContainsFunc(e.serial, func(o outcome) bool { return o.calls[role].succeeded() }) {
			alone := runs[1+role]
			return fmt.Errorf("%s fails without a fault: %w\n\n%s",
				name, alone.calls[role].err, alone.formatTrace())
		}
	}
	if err := e.requireLocksAndSteps(runs); err != nil {
		return err
	}
	changesState := func(o outcome) bool { return !reflect.DeepEqual(o.state, e.serial[0].state) }
	if !slices.ContainsFunc(e.serial, changesState) {
		return fmt.Errorf("the calls change nothing: State returns %+v before and after them", e.serial[0].state)
	}
	for _, r := range runs[3:] { // the orders with both calls
		if r.checked != nil {
			return fmt.Errorf("without a fault, Check fails after %s: %w", r.order, r.checked)
		}
		e.warnOfDependentWrites(r.processes[1])
	}
	return e.findUnwrapped()
}

// warnOfDependentWrites warns of each write that the second call of a serial order does not send
// when it runs alone. Faults hit only the call that starts first, so they never reach such a write.
func (e *explorer) warnOfDependentWrites(second *Process) {
	mayWrite := func(s *step) bool {
		return s.acquisition == nil && (s.effect == writes || s.effect == callsFunction)
	}
	alone := map[string]int{} // counts by source, which the writes of a loop or a helper share
	for _, s := range e.steps[second.role] {
		if mayWrite(s) {
			alone[s.source]++
		}
	}
	for _, s := range second.taken {
		if !mayWrite(s) {
			continue
		}
		if alone[s.source]--; alone[s.source] < 0 {
			e.warn("the step at %s met no fault, because it is taken only after the other call has run. "+
				"To test it, add a Scenario whose Reset creates the data that the step needs.", s.source)
		}
	}
}

const (
	wrapRemedy   = "make the code access its data through Process.OpenDB, Process.Transport or Process.Step"
	repeatRemedy = "Make Reset restore all data, and leave tokens, timestamps and generated IDs out of State"
)

// requireLocksAndSteps returns an error if the runs leave nothing to explore: neither call took a
// lock, one of them took no step, or no step followed a grant. It also sets e.sharesLock, and warns
// if the calls have no lock in common.
func (e *explorer) requireLocksAndSteps(runs []*run) error {
	var locks, requests [2]bool
	names := [2]map[string]bool{{}, {}}
	var protected, shared bool
	for _, r := range runs {
		for _, p := range r.processes {
			locks[p.role] = locks[p.role] || len(p.grants) > 0
			for _, g := range p.grants {
				names[p.role][g.Name] = true
				shared = shared || names[1-p.role][g.Name]
			}
			for _, s := range p.taken {
				requests[p.role] = requests[p.role] || s.acquisition == nil
				protected = protected || s.acquisition == nil && s.afterGrant
			}
		}
	}
	if !locks[0] && !locks[1] {
		return errors.New("no call took a lock: pass Process.Client to the code under test")
	}
	for role, name := range roleNames {
		if !requests[role] {
			return fmt.Errorf("%s took no step: %s", name, wrapRemedy)
		}
		if !locks[role] {
			e.warn("%s took no lock from Process.Client.", name)
		}
	}
	e.sharesLock = shared
	if locks[0] && locks[1] && !shared {
		e.warn("A and B never take the same lock. If they do not work on the same data either, " +
			"a missing guard cannot be detected by running them together.")
	}
	if !protected {
		return fmt.Errorf("no call took a step after acquiring its lock: %s", wrapRemedy)
	}
	return nil
}

// learnSerialOrders collects the valid outcomes in e.serial. It repeats the serial orders until
// they produce no new outcomes, and returns an error if new ones keep appearing. It then varies the
// slots and the order of goroutines. If Scenario.Check is set, it runs each order only once.
func (e *explorer) learnSerialOrders() error {
	const passes, shuffledPasses, maxSlots = 8, 3, 6
	for pass := 1; ; pass++ {
		known := len(e.serial)
		if _, err := e.runSerialOrders(serialMode{}); err != nil {
			return err
		}
		if len(e.serial) == known || e.Check != nil {
			break
		}
		if pass == passes {
			last := e.serial[len(e.serial)-1]
			sameOrder := func(o outcome) bool { return o.order == last.order }
			first := e.serial[slices.IndexFunc(e.serial, sameOrder)]
			return fmt.Errorf("the state is not repeatable. After %s, it was\n  %v\nbut in another run it was\n  %v\n%s",
				last.order, first, last, repeatRemedy)
		}
	}
	if e.Check != nil {
		return nil
	}
	slots := min(e.lastSlot+1, maxSlots)
	// A call may get any slot, and each slot may have its own data. Pair 0, in which both calls
	// request slot 0, has already run.
	for pair := 1; pair < slots*slots; pair++ {
		if _, err := e.runSerialOrders(serialMode{firstSlots: [2]int{pair / slots, pair % slots}}); err != nil {
			return err
		}
	}
	if !e.concurrent {
		return nil
	}
	known := len(e.serial)
	for range shuffledPasses {
		if _, err := e.runSerialOrders(serialMode{shuffle: rand.New(rand.NewPCG(e.shuffles, 0))}); err != nil {
			return err
		}
		e.shuffles++
	}
	if len(e.serial) > known {
		e.warn("the state depends on the order of the goroutines within a call. A lock does not serialize those goroutines.")
	}
	return nil
}

// runSerialOrders runs each serial order once and records any new outcomes. It also updates e.steps
// and e.maxSteps.
func (e *explorer) runSerialOrders(mode serialMode) (runs []*run, err error) {
	for _, order := range serialOrders {
		r := &run{explorer: e, serialMode: mode, order: order.name}
		if err := r.execute(func() { r.runSerial(order.roles...) }); err != nil {
			return nil, err
		}
		runs = append(runs, r)
		for _, p := range r.processes {
			e.maxSteps = max(e.maxSteps, len(p.taken))
			if len(order.roles) == 1 && r.shuffle == nil && (p.err == nil || e.steps[p.role] == nil) {
				e.steps[p.role] = p.taken
			}
		}
		explainsRun := func(o outcome) bool { return o.order == r.order && o.explains(r.outcome) }
		if !slices.ContainsFunc(e.serial, explainsRun) {
			e.serial = append(e.serial, r.outcome)
		}
	}
	return runs, nil
}

// verdict explains why r's outcome is incorrect, or returns "" if it is correct.
func (e *explorer) verdict(r *run) string {
	if e.Check != nil {
		if r.checked != nil {
			return "Check fails: " + describeError(r.checked)
		}
		return ""
	}
	if slices.ContainsFunc(e.serial, func(o outcome) bool { return o.explains(r.outcome) }) {
		return ""
	}
	var text strings.Builder
	fmt.Fprintf(&text, "The state is %v. No serial order explains that:", r.outcome)
	for _, o := range e.serial {
		var notes []string
		for role, call := range o.calls {
			switch {
			case call.succeeded() || !r.calls[role].succeeded() || r.calls[role].declined:
				// This call's error or success does not rule out o.
			case call.ran:
				notes = append(notes, fmt.Sprintf(", but %s fails", roleNames[role]))
			default:
				notes = append(notes, fmt.Sprintf(", but %s returned nil", roleNames[role]))
			}
		}
		fmt.Fprintf(&text, "\n  %-13s %v%s", o.order+":", o, cmp.Or(notes...))
	}
	if r.calls[0].err != nil || r.calls[1].err != nil {
		text.WriteString("\nA failed call may or may not take effect, but must not be half done. If yours can be, set Scenario.Check.")
	}
	if e.serialStatesVary() {
		text.WriteString("\nThe same serial order produced different states. If the calls do not explain that: " + repeatRemedy + ".")
	}
	return text.String()
}

func (e *explorer) serialStatesVary() bool {
	return slices.ContainsFunc(e.serial, func(a outcome) bool {
		return slices.ContainsFunc(e.serial, func(b outcome) bool {
			return a.order == b.order && !reflect.DeepEqual(a.state, b.state)
		})
	})
}
