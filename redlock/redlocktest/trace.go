package redlocktest

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// A line is one event in a run's trace, which is printed when the run fails.
type line struct {
	role                 int
	text, result, source string
	waits                bool
	step                 *step // nil for a fault, a return or another event
}

// record appends a line to the trace. r.mu must be held, as it must for recordReturn and
// recordWait.
func (r *run) record(p *Process, text string) *line {
	r.trace = append(r.trace, &line{role: p.role, text: text})
	return r.trace[len(r.trace)-1]
}

// leaseLength matches an error's lease duration, and the advice to lengthen it that Do adds. Both
// would be confusing, because Explore overrides the TTL and forces the expiry.
var leaseLength = regexp.MustCompile(`: it was not extended for [\dhms.]+( \(for longer work, [^)]*\))?`)

// describeError formats an error that may come from a call.
func describeError(err error) string { return leaseLength.ReplaceAllString(err.Error(), "") }

// holderPattern matches a guard's holder, which is a token followed by random digits.
var holderPattern = regexp.MustCompile(`\b(\d{15,16})-[0-9a-f]{16}\b`)

// maskHolders removes the random part of each holder in text, so that a schedule always has the same
// trace. No information is lost, because the token identifies the grant.
func maskHolders(text string) string { return holderPattern.ReplaceAllString(text, "$1-holder") }

func (r *run) recordReturn(p *Process) {
	switch {
	case p.Client == nil: // the network is not a call; see sendLater
	case p.err != nil:
		r.record(p, "returns an error: "+describeError(p.err))
	case p.observed != nil:
		r.record(p, fmt.Sprintf("returns nil after observing %+v", p.observed))
	default:
		r.record(p, "returns nil")
	}
}

func (r *run) recordWait(p *Process) {
	if len(p.taken) > 0 {
		p.taken[len(p.taken)-1].line.waits = true
	}
}

const errorPrefix = "error: "

// note records a step's result in the trace.
func (r *run) note(s *step, result string, err error) {
	if err != nil {
		result = errorPrefix + describeError(err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.line != nil { // a request inside another step has no line
		s.line.result = maskHolders(result)
	}
}

// formatTrace returns the trace as text. B's lines are indented, and tokens are numbered in
// increasing order.
func (r *run) formatTrace() string {
	const maxResult = 200
	r.mu.Lock()
	defer r.mu.Unlock()
	var tokens []int64
	for _, p := range r.processes {
		for _, g := range p.grants {
			tokens = append(tokens, g.Token)
		}
	}
	slices.Sort(tokens)
	var pairs []string
	for i, token := range slices.Compact(tokens) {
		pairs = append(pairs, strconv.FormatInt(token, 10), fmt.Sprint("token", i+1))
	}
	names := strings.NewReplacer(pairs...)
	var trace strings.Builder
	omitted := 0 // lines omitted since the last one shown
	for i, shown := range r.shownLines() {
		if !shown {
			omitted++
			continue
		}
		if omitted > 0 {
			fmt.Fprintf(&trace, "  ... steps that only read, guard or repeat: %d\n", omitted)
		}
		omitted = 0
		l := r.trace[i]
		fmt.Fprintf(&trace, "%*s %s", 1+4*l.role, roleNames[l.role], l.briefText(names))
		if l.waits {
			trace.WriteString(" -> has to wait")
		}
		if l.result != "" {
			trace.WriteString(" -> " + shorten(names.Replace(l.result), maxResult))
		}
		if l.source != "" {
			trace.WriteString("   (" + l.source + ")")
		}
		trace.WriteString("\n")
	}
	return trace.String()
}

func (l *line) briefText(tokens *strings.Replacer) string {
	const maxText = 500
	switch text := tokens.Replace(l.text); {
	case l.step == nil:
		return shorten(text, maxText)
	case l.step.delayed != nil:
		return "the delayed request ARRIVES: " + brief(text, l.step.delayed.guard)
	default:
		return brief(text, l.step.guard)
	}
}

// shownLines reports which lines of the trace to print. A long trace shows only the first and last
// in each set of similar reads or other identical steps. The fault, the steps adjacent to it, and
// every distinct write are always shown, because any of them may be the source of the conflict.
func (r *run) shownLines() []bool {
	const shortTrace = 40
	shown := make([]bool, len(r.trace))
	isEvent := func(i int) bool {
		return i < 0 || i == len(r.trace) || r.trace[i].step == nil || r.trace[i].step.delayed != nil
	}
	last := map[line]int{}
	for i, l := range r.trace {
		kind := line{role: l.role, text: l.text, result: l.result, waits: l.waits}
		if l.step != nil && l.step.changesNoData() && !strings.HasPrefix(l.result, errorPrefix) {
			kind.text, kind.result = shape(l.text), ""
		}
		_, repeated := last[kind]
		last[kind] = i
		shown[i] = len(r.trace) <= shortTrace || !repeated || isEvent(i-1) || isEvent(i) || isEvent(i+1)
	}
	for _, i := range last {
		shown[i] = true
	}
	return shown
}

// changesNoData reports whether s is a read or belongs to a guard with a separate token table.
func (s *step) changesNoData() bool {
	return s.effect >= seemsToRead || s.guard == "fence.Table.Guard" || s.guard == "fence.GuardPgx"
}

// shorten collapses text to one line and truncates it to n characters plus an ellipsis.
func shorten(text string, n int) string {
	text = oneLine(text)
	if utf8.RuneCountInString(text) <= n {
		return text
	}
	return string([]rune(text)[:n]) + "..."
}

// describe formats a request or reply value for the trace.
func describe(value any) string {
	const limit = 80
	switch v := value.(type) {
	case nil:
		return "NULL"
	case []byte:
		if !utf8.Valid(v) {
			return fmt.Sprintf("(%d bytes)", len(v))
		}
		return shorten(string(v), limit)
	}
	return shorten(fmt.Sprint(value), limit)
}

// length returns the number of steps in the trace.
func (r *run) length() (steps int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.processes {
		steps += len(p.taken)
	}
	return steps
}
