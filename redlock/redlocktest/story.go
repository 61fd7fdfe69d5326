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

// say appends a line to the trace. p.mu must be held, as it must for sayReturn and sayWait.
func (p *play) say(q *Process, text string) *line {
	p.story = append(p.story, &line{role: q.role, text: text})
	return p.story[len(p.story)-1]
}

// leaseLength matches an error detail that would be confusing, because Explore overrides the TTL.
var leaseLength = regexp.MustCompile(`: it was not extended for [\dhms.]+`)

func (p *play) sayReturn(q *Process) {
	switch {
	case q.Client == nil:
	case q.err != nil:
		p.say(q, "returns an error: "+leaseLength.ReplaceAllString(q.err.Error(), ""))
	case q.observed != nil:
		p.say(q, fmt.Sprintf("returns nil, and has observed %+v", q.observed))
	default:
		p.say(q, "returns nil")
	}
}

func (p *play) sayWait(q *Process) {
	if len(q.taken) > 0 {
		q.taken[len(q.taken)-1].line.waits = true
	}
}

const errorPrefix = "error: "

// note records a step's result in the trace.
func (p *play) note(s *step, result string, err error) {
	if err != nil {
		result = errorPrefix + err.Error()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	s.line.result = result
}

// tell formats the trace. B's lines are indented, and tokens are numbered in increasing order.
func (p *play) tell() string {
	const maxResult = 200
	p.mu.Lock()
	defer p.mu.Unlock()
	var tokens []int64
	for _, q := range p.processes {
		for _, g := range q.grants {
			tokens = append(tokens, g.Token)
		}
	}
	slices.Sort(tokens)
	var pairs []string
	for i, token := range slices.Compact(tokens) {
		pairs = append(pairs, strconv.FormatInt(token, 10), fmt.Sprint("token", i+1))
	}
	names := strings.NewReplacer(pairs...)
	var story strings.Builder
	left := 0 // lines omitted since the last one shown
	for i, shown := range p.shownLines() {
		if !shown {
			left++
			continue
		}
		if left > 0 {
			fmt.Fprintf(&story, "  ... steps that only read, guard or repeat: %d\n", left)
		}
		left = 0
		l := p.story[i]
		fmt.Fprintf(&story, "%*s %s", 1+4*l.role, roleNames[l.role], l.briefText(names))
		if l.waits {
			story.WriteString(" -> has to wait")
		}
		if l.result != "" {
			story.WriteString(" -> " + shorten(names.Replace(l.result), maxResult))
		}
		if l.source != "" {
			story.WriteString("   (" + l.source + ")")
		}
		story.WriteString("\n")
	}
	return story.String()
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
func (p *play) shownLines() []bool {
	const shortStory = 40
	shown := make([]bool, len(p.story))
	isEvent := func(i int) bool {
		return i < 0 || i == len(p.story) || p.story[i].step == nil || p.story[i].step.delayed != nil
	}
	last := map[line]int{}
	for i, l := range p.story {
		kind := line{role: l.role, text: l.text, result: l.result, waits: l.waits}
		if l.step != nil && l.step.changesNoData() && !strings.HasPrefix(l.result, errorPrefix) {
			kind.text, kind.result = shape(l.text), ""
		}
		_, repeated := last[kind]
		last[kind] = i
		shown[i] = len(p.story) <= shortStory || !repeated || isEvent(i-1) || isEvent(i) || isEvent(i+1)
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
	const most = 80
	switch v := value.(type) {
	case nil:
		return "NULL"
	case []byte:
		if !utf8.Valid(v) {
			return fmt.Sprintf("(%d bytes)", len(v))
		}
		return shorten(string(v), most)
	}
	return shorten(fmt.Sprint(value), most)
}

// length returns the number of steps in the trace.
func (p *play) length() (steps int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, q := range p.processes {
		steps += len(q.taken)
	}
	return steps
}
