package redlocktest

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// A line is one event of a story.
type line struct {
	role                 int
	text, result, source string
	waits                bool
	step                 *step // nil for a fault, a return or another event
}

// say adds a line to the story. The caller holds mu, as for sayReturn and sayWait.
func (p *play) say(q *Process, text string) *line {
	p.story = append(p.story, &line{role: q.role, text: text})
	return p.story[len(p.story)-1]
}

// leaseLength is a detail of an error that would puzzle the reader, because Explore has replaced the TTL.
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

// note adds the result of a step to its line.
func (p *play) note(s *step, result string, err error) {
	if err != nil {
		result = errorPrefix + err.Error()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	s.line.result = result
}

// tell returns the story. The lines of B are indented, and the tokens are numbered from the smallest.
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
	left := 0 // lines that are left out since the last one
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

// shownLines reports for each line whether the story shows it. Of similar reads and of identical other
// steps, a long story shows only the first and the last. It always shows the fault, the steps next to
// it, and each different write, because any of them may be the one that collides.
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

// changesNoData reports whether a step is a read, or belongs to a guard that has its own table of tokens.
func (s *step) changesNoData() bool {
	return s.effect >= seemsToRead || s.guard == "fence.Table.Guard" || s.guard == "fence.GuardPgx"
}

// shorten returns a text as one line of at most n characters and an ellipsis.
func shorten(text string, n int) string {
	text = oneLine(text)
	if utf8.RuneCountInString(text) <= n {
		return text
	}
	return string([]rune(text)[:n]) + "..."
}

// describe returns a value of a request or a reply for a story.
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

// length returns the number of steps in the story.
func (p *play) length() (steps int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, q := range p.processes {
		steps += len(q.taken)
	}
	return steps
}
