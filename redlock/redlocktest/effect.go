package redlocktest

import (
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// An effect is what a step does to the data, as far as its text tells. The text can mislead, because
// a SELECT may call a function that writes, and an UPDATE may change nothing. So Explore uses it only
// where it cannot compare the state before and after the step.
//
// The effects are ordered from the strongest to the weakest.
type effect int

const (
	writes        effect = iota // or the text does not tell
	commits                     // makes the earlier writes of a transaction visible
	callsFunction               // a query with a function that may write
	seemsToRead                 // a description such as "GET stock", or a setting of the connection
	onlyReads                   // a query that cannot write
)

var (
	// A quoted text comes first, because it may contain what looks like a comment or a keyword.
	quoteOrComment = regexp.MustCompile(`(?s)'[^']*'|"[^"]*"|` + "`[^`]*`|" + comment)

	queryWord   = regexp.MustCompile(`^(select|with|values|table|show)\b`)
	rowLock     = regexp.MustCompile(`\bfor\s+(no\s+key\s+)?update\b`)
	writingWord = regexp.MustCompile(`\b(insert|update|delete|merge|into)\b`)
	calledName  = regexp.MustCompile(`([\w"]+)\s*\(`)
	commitWord  = regexp.MustCompile(`^(commit|end|release\s+savepoint)\b`)
	readingWord = regexp.MustCompile(`^(read|h?m?get|hgetall|exists|lrange|smembers|zrange|explain|describe|` +
		`begin|start\s+transaction|savepoint|rollback|pragma|lock\s+tables?|` +
		`set\s+(local|session|transaction|constraints|names|role|time\s+zone|search_path|\w+_timeout))\b`)

	// harmlessNames are the keywords and common functions that a parenthesis may follow in a plain query.
	harmlessNames = strings.Fields(`select from join on using where and or not in exists any all as by over
		filter values union distinct lateral materialized case when then else
		count sum min max avg coalesce nullif cast lower upper now`)
)

const comment = `--[^\n]*|#\s[^\n]*|/\*.*?\*/`

// effectOf returns the strongest effect of the statements in a text.
func effectOf(text string) effect {
	text = quoteOrComment.ReplaceAllStringFunc(strings.ToLower(text), func(match string) string {
		if strings.ContainsAny(match[:1], "'\"`") {
			return `""`
		}
		return " "
	})
	var effects []effect
	for statement := range strings.SplitSeq(text, ";") {
		if statement = strings.TrimLeft(statement, "( \t\r\n"); statement != "" {
			effects = append(effects, effectOfStatement(statement))
		}
	}
	if effects == nil {
		return writes
	}
	return slices.Min(effects)
}

func effectOfStatement(statement string) effect {
	switch {
	case commitWord.MatchString(statement):
		return commits
	case writingWord.MatchString(rowLock.ReplaceAllString(statement, "")):
		return writes
	case readingWord.MatchString(statement):
		return seemsToRead
	case !queryWord.MatchString(statement):
		return writes
	}
	for _, call := range calledName.FindAllStringSubmatch(statement, -1) {
		if !slices.Contains(harmlessNames, call[1]) {
			return callsFunction
		}
	}
	return onlyReads
}

// takeAndWatch gives its turn to a step of a call that has found a lock taken, and notes whether the
// step changes the state. Such a call may return nil without doing its work, but only if it changes
// nothing. The caller holds mu.
func (p *play) takeAndWatch(q *Process, s *step, f fate) {
	q.sentWrite = q.sentWrite || s.acquisition == nil && s.effect == writes
	if s.inTransaction { // the change shows with COMMIT
		p.take(q, s, f)
		return
	}
	before, knownBefore := p.stateAtRest()
	if !slices.Contains(q.pending, s) { // its context has ended meanwhile
		return
	}
	p.take(q, s, f)
	p.settle(q)
	if after, known := p.stateAtRest(); known && knownBefore {
		q.mustCount = q.mustCount || !reflect.DeepEqual(before, after)
	} else {
		q.mustCount = q.mustCount || q.sentWrite && s.acquisition == nil && s.effect <= commits
	}
}

// stateAtRest returns the state, unless a request is still on its way or State does not answer.
func (p *play) stateAtRest() (state any, known bool) {
	if slices.ContainsFunc(p.processes, func(q *Process) bool { return q.running > 0 || q.stalled }) {
		return nil, false
	}
	p.unlocked(func() { state, known = p.reader.state() })
	return state, known
}
