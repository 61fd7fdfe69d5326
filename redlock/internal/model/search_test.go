//go:build long && !race

package model

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// A machine is a model: an initial state, and the steps that lead from one state to the next. S
// must contain everything that the future depends on, and no pointers.
type machine[S comparable] struct {
	start S
	steps []step[S]

	// violation describes the guarantee that a state breaks, or returns "" for a good state.
	violation func(S) string

	// canonical returns the same state for all states that differ only in the order of the masters.
	canonical func(S) S
}

// A step is something that can happen. Its function changes a copy of the state, and reports
// whether the step was possible. If it was not, the search discards the copy, so a step may make
// its changes before it checks its precondition.
type step[S any] struct {
	name string
	do   func(*S) bool
}

// add adds a step. Its name, formatted with args, appears in counterexamples.
func (m *machine[S]) add(do func(*S) bool, name string, args ...any) {
	m.steps = append(m.steps, step[S]{name: fmt.Sprintf(name, args...), do: do})
}

// search visits all states that the machine can reach, breadth first, until one breaks a guarantee.
// It returns the number of states visited and the shortest counterexample, one line for each step,
// or nil if there is none.
func (m *machine[S]) search() (states int, counterexample []string) {
	seen := map[S]struct{}{m.canonical(m.start): {}}
	visits := []visit{{}} // visit 0 is the initial state
	queue := []S{m.start} // the states of the visits from i on
	var next S            // outside of the loop, so that it is allocated once

	for i := 0; i < len(visits); i++ {
		state := queue[0]
		queue = queue[1:]
		if broken := m.violation(state); broken != "" {
			return len(visits), append(m.path(visits, i), broken)
		}

		for stepIndex, step := range m.steps {
			next = state
			possible := step.do(&next)
			if !possible || next == state {
				continue
			}
			key := m.canonical(next)
			if _, known := seen[key]; !known {
				seen[key] = struct{}{}
				visits = append(visits, visit{from: int32(i), by: int32(stepIndex)})
				queue = append(queue, next)
			}
		}
	}
	return len(visits), nil
}

// A visit records how the search first reached a state.
type visit struct {
	from int32 // the index of the previous visit
	by   int32 // the index of the step that was taken
}

// path returns the names of the steps that lead to a visit.
func (m *machine[S]) path(visits []visit, to int) (names []string) {
	for at := to; at != 0; at = int(visits[at].from) {
		names = append(names, m.steps[visits[at].by].name)
	}
	slices.Reverse(names)
	return names
}

// requireSafe fails the test if the machine can break a guarantee. TestFullModelsFindBugsInVote
// matches the failure text.
func requireSafe[S comparable](t *testing.T, m *machine[S]) {
	t.Helper()
	states, counterexample := m.search()
	if counterexample != nil {
		t.Fatalf("a counterexample:%s", numbered(counterexample))
	}
	t.Logf("the guarantee holds in all %d states", states)
}

// requireCounterexample fails the test if the machine, which has a known defect, cannot break a
// guarantee.
func requireCounterexample[S comparable](t *testing.T, m *machine[S]) {
	t.Helper()
	states, counterexample := m.search()
	if counterexample == nil {
		t.Fatalf("no counterexample in all %d states", states)
	}
	t.Logf("the shortest counterexample:%s", numbered(counterexample))
}

// numbered formats lines as a numbered list.
func numbered(lines []string) string {
	var text strings.Builder
	for i, line := range lines {
		fmt.Fprintf(&text, "\n%4d. %s", i+1, line)
	}
	return text.String()
}

// The masters of most models, and how many of them a client needs.
const (
	masterCount = 3
	majority    = 2
)

// sorted returns the masters in the order of their keys. Masters do not know their own names, so
// states that differ only in their order have the same future.
func sorted[M any](masters [masterCount]M, key func(M) uint64) [masterCount]M {
	for _, pair := range [...][2]int{{0, 1}, {1, 2}, {0, 1}} { // a sorting network for three elements
		if a, b := &masters[pair[0]], &masters[pair[1]]; key(*a) > key(*b) {
			*a, *b = *b, *a
		}
	}
	return masters
}

// clientName returns A, B or C.
func clientName(client int) string { return string(rune('A' + client)) }

// masterName returns x, y or z.
func masterName(master int) string { return string(rune('x' + master)) }

// hasBit reports whether bit n of set is 1. The states store sets as bits, to stay small and
// comparable.
func hasBit[N int | uint8](set uint8, n N) bool { return set>>n&1 == 1 }

// countDown returns what is left of a timer after one tick.
func countDown(ticks uint8) uint8 { return max(ticks, 1) - 1 }

// packed combines up to eight fields into a sort key.
func packed(fields ...uint8) (key uint64) {
	for _, field := range fields {
		key = key<<8 | uint64(field)
	}
	return key
}
