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

func (r result) succeeded() bool { return r.ran && r.err == nil }

// explains reports whether other is indistinguishable from the serial outcome o.
func (o outcome) explains(other outcome) bool {
	return o.fitsResults(other) && reflect.DeepEqual(o.state, other.state)
}

// fitsResults reports whether every call that succeeded in other, except those that declined, also
// succeeded in o and observed the same values.
func (o outcome) fitsResults(other outcome) bool {
	for role, r := range other.calls {
		serial := o.calls[role]
		if r.succeeded() && !r.declined && !(serial.succeeded() && reflect.DeepEqual(serial.observed, r.observed)) {
			return false
		}
	}
	return true
}

func (o outcome) String() string {
	text := fmt.Sprintf("%+v", o.state)
	for role, r := range o.calls {
		if r.succeeded() && r.observed != nil {
			text += fmt.Sprintf(", %s observes %+v", roleNames[role], r.observed)
		}
	}
	return text
}

var serialOrders = []struct {
	name  string
	roles []int
}{{"neither call", nil}, {"A alone", []int{0}}, {"B alone", []int{1}}, {"A, then B", []int{0, 1}}, {"B, then A", []int{1, 0}}}

// rehearse runs the calls without faults to learn their steps and the valid outcomes. It returns an
// error for a test that could never fail.
func (e *explorer) rehearse() error {
	plays, err := e.playSerialOrders(serialMode{thorough: true})
	if err != nil {
		return err
	}
	if err := e.learnSerialOrders(); err != nil {
		return err
	}
	for role, name := range roleNames {
		if !slices.ContainsFunc(e.serial, func(o outcome) bool { return o.calls[role].succeeded() }) {
			alone := plays[1+role]
			return fmt.Errorf("%s fails without a fault: %w\n\n%s", name, alone.calls[role].err, alone.tell())
		}
	}
	if err := e.requireLocksAndSteps(plays); err != nil {
		return err
	}
	if !slices.ContainsFunc(e.serial, func(o outcome) bool { return !reflect.DeepEqual(o.state, e.serial[0].state) }) {
		return fmt.Errorf("the calls change nothing: State returns %+v before and after them", e.serial[0].state)
	}
	for _, p := range plays[3:] {
		if p.checked != nil {
			return fmt.Errorf("without a fault, Check fails after %s: %w", p.order, p.checked)
		}
	}
	return e.findUnwrapped()
}

const (
	wrapRemedy   = "let the code reach its data through Process.OpenDB, Process.Transport or Process.Step"
	repeatRemedy = "Let Reset restore all data, and let State leave out tokens, times and generated IDs"
)

func (e *explorer) requireLocksAndSteps(plays []*play) error {
	var locks, requests [2]bool
	names := [2]map[string]bool{{}, {}}
	var protected, meet bool
	for _, p := range plays {
		for _, q := range p.processes {
			locks[q.role] = locks[q.role] || len(q.grants) > 0
			for _, g := range q.grants {
				names[q.role][g.Name], meet = true, meet || names[1-q.role][g.Name]
			}
			for _, s := range q.taken {
				requests[q.role] = requests[q.role] || s.acquisition == nil
				protected = protected || s.acquisition == nil && s.afterGrant
			}
		}
	}
	if !locks[0] && !locks[1] {
		return errors.New("no call took a lock: give Process.Client to the code under test")
	}
	for role, name := range roleNames {
		if !requests[role] {
			return fmt.Errorf("%s took no step: %s", name, wrapRemedy)
		}
		if !locks[role] {
			e.warn("%s took no lock from Process.Client.", name)
		}
	}
	e.sharesLock = meet
	if locks[0] && locks[1] && !meet {
		e.warn("A and B never take the same lock. If they do not work on the same data either, a missing guard cannot show between them.")
	}
	if !protected {
		return fmt.Errorf("no call took a step after it had its lock: %s", wrapRemedy)
	}
	return nil
}

// learnSerialOrders repeats the serial orders until they produce no new outcomes.
func (e *explorer) learnSerialOrders() error {
	const passes, shuffledPasses, mostSlots = 8, 3, 6
	for pass := 1; ; pass++ {
		known := len(e.serial)
		if _, err := e.playSerialOrders(serialMode{}); err != nil {
			return err
		}
		if len(e.serial) == known || e.Check != nil {
			break
		}
		if pass == passes {
			last := e.serial[len(e.serial)-1]
			first := e.serial[slices.IndexFunc(e.serial, func(o outcome) bool { return o.order == last.order })]
			return fmt.Errorf("the state is not repeatable. After %s, it was\n  %v\nand another time\n  %v\n%s", last.order, first, last, repeatRemedy)
		}
	}
	if e.Check != nil {
		return nil
	}
	slots := min(e.lastSlot+1, mostSlots)
	// A call may get any slot, and each slot may have its own data.
	for pair := 1; pair < slots*slots; pair++ {
		if _, err := e.playSerialOrders(serialMode{firstSlots: [2]int{pair / slots, pair % slots}}); err != nil {
			return err
		}
	}
	if !e.concurrent {
		return nil
	}
	known := len(e.serial)
	for range shuffledPasses {
		if _, err := e.playSerialOrders(serialMode{shuffle: rand.New(rand.NewPCG(e.shuffles, 0))}); err != nil {
			return err
		}
		e.shuffles++
	}
	if len(e.serial) > known {
		e.warn("the state depends on the order of the goroutines within a call. A lock does not keep them apart.")
	}
	return nil
}

// playSerialOrders runs each serial order once and records any new outcomes.
func (e *explorer) playSerialOrders(mode serialMode) (plays []*play, err error) {
	for _, order := range serialOrders {
		p := &play{explorer: e, serialMode: mode, outcome: outcome{order: order.name}}
		if err := p.run(func() { p.playSerial(order.roles...) }); err != nil {
			return nil, err
		}
		plays = append(plays, p)
		for _, q := range p.processes {
			e.mostSteps = max(e.mostSteps, len(q.taken))
			if len(order.roles) == 1 && p.shuffle == nil && (q.err == nil || e.steps[q.role] == nil) {
				e.steps[q.role] = q.taken
			}
		}
		if !slices.ContainsFunc(e.serial, func(o outcome) bool { return o.order == p.order && o.explains(p.outcome) }) {
			e.serial = append(e.serial, p.outcome)
		}
	}
	return plays, nil
}

// verdict explains why p's outcome is incorrect, or returns "" if it is correct.
func (e *explorer) verdict(p *play) string {
	if e.Check != nil {
		if p.checked != nil {
			return fmt.Sprintf("Check fails: %v", p.checked)
		}
		return ""
	}
	if slices.ContainsFunc(e.serial, func(o outcome) bool { return o.explains(p.outcome) }) {
		return ""
	}
	var text strings.Builder
	fmt.Fprintf(&text, "The state is %v. No serial order explains that:", p.outcome)
	for _, o := range e.serial {
		var notes []string
		for role, r := range o.calls {
			switch {
			case r.succeeded() || !p.calls[role].succeeded() || p.calls[role].declined:
			case r.ran:
				notes = append(notes, fmt.Sprintf(", but %s fails", roleNames[role]))
			default:
				notes = append(notes, fmt.Sprintf(", but %s has returned nil", roleNames[role]))
			}
		}
		fmt.Fprintf(&text, "\n  %-13s %v%s", o.order+":", o, cmp.Or(notes...))
	}
	if p.calls[0].err != nil || p.calls[1].err != nil {
		text.WriteString("\nA call that has failed may count or not, but must not be half done. If yours may, set Scenario.Check.")
	}
	if e.serialStatesVary() {
		text.WriteString("\nOne serial order has left different states. If the calls do not explain that: " + repeatRemedy + ".")
	}
	return text.String()
}

func (e *explorer) serialStatesVary() bool {
	return slices.ContainsFunc(e.serial, func(a outcome) bool {
		return slices.ContainsFunc(e.serial, func(b outcome) bool { return a.order == b.order && !reflect.DeepEqual(a.state, b.state) })
	})
}
