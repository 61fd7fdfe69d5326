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

// note adds the result of a step to its line.
func (p *play) note(s *step, result string, err error) {
	if err != nil {
		result = "error: " + err.Error()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	s.line.result = result
}

// tell returns the story. The lines of B are indented, and the tokens are numbered from the smallest.
func (p *play) tell() string {
	const maxLines, maxText, maxResult = 120, 500, 200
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
	for _, l := range p.story[:min(len(p.story), maxLines)] {
		fmt.Fprintf(&story, "%*s %s", 1+4*l.role, roleNames[l.role], shorten(names.Replace(l.text), maxText))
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
	if len(p.story) > maxLines {
		fmt.Fprintf(&story, "and %d more lines\n", len(p.story)-maxLines)
	}
	return story.String()
}

// shorten returns a text as one line of at most n characters and an ellipsis.
func shorten(text string, n int) string {
	text = strings.Join(strings.Fields(text), " ")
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
