package redlocktest

import (
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// An effect is what a step does to the data, judging by its text. The text can be misleading: a
// SELECT may call a function that writes, and an UPDATE may change nothing. Explore therefore
// relies on it only when it cannot compare the state before and after the step.
//
// Effects are ordered from strongest to weakest.
type effect int

const (
	writes        effect = iota // a write, or unrecognized text
	commits                     // makes a transaction's earlier writes visible
	callsFunction               // a query that calls a function, which may write
	seemsToRead                 // a description such as "GET stock", or a connection setting
	onlyReads                   // a query that cannot write
)

var (
	// Quoted strings are matched first because they may contain what looks like a comment or
	// keyword.
	quoteOrComment = regexp.MustCompile(`(?s)'[^']*'|"[^"]*"|` + "`[^`]*`|" + comment)

	queryWord   = regexp.MustCompile(`^(select|with|values|table|show)\b`)
	rowLock     = regexp.MustCompile(`\bfor\s+(no\s+key\s+)?update\b`)
	writingWord = regexp.MustCompile(`\b(insert|update|delete|merge|into)\b`)
	calledName  = regexp.MustCompile(`([\w"]+)\s*\(`)
	commitWord  = regexp.MustCompile(`^(commit|end|release\s+savepoint)\b`)
	readingWord = regexp.MustCompile(`^(read|h?m?get|hgetall|exists|lrange|smembers|zrange|explain|describe|` +
		`begin|start\s+transaction|savepoint|rollback|pragma|lock\s+tables?|` +
		`set\s+(local|session|transaction|constraints|names|role|time\s+zone|search_path|\w+_timeout))\b`)

	// harmlessNames lists the keywords and common functions that may precede a parenthesis in a
	// read-only query.
	harmlessNames = strings.Fields(`select from join on using where and or not in exists any all as by over
		filter values union distinct lateral materialized case when then else
		count sum min max avg coalesce nullif cast lower upper now`)
)

const comment = `--[^\n]*|#\s[^\n]*|/\*.*?\*/`

// effectOf returns the strongest effect of any statement in text.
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

// takeAndWatch is like take but also records whether the step changes the state. It is used once a
// call has found a lock held. Such a call may return nil without doing its work, but only if it
// changes nothing. If the state cannot be read, takeAndWatch judges by whether the steps look like
// writes. r.mu must be held.
func (r *run) takeAndWatch(p *Process, s *step, f fate) {
	p.sentWrite = p.sentWrite || s.acquisition == nil && s.effect == writes
	if s.inTransaction { // any change becomes visible at COMMIT
		r.take(p, s, f)
		return
	}
	before, knownBefore := r.stateAtRest()
	if !slices.Contains(p.pending, s) { // the step's context was done in the meantime
		return
	}
	r.take(p, s, f)
	r.settle(p)
	if after, known := r.stateAtRest(); known && knownBefore {
		p.mustTakeEffect = p.mustTakeEffect || !reflect.DeepEqual(before, after)
	} else {
		p.mustTakeEffect = p.mustTakeEffect || p.sentWrite && s.acquisition == nil && s.effect <= commits
	}
}

// stateAtRest returns the current state. known is false if a request is still in flight or State
// fails to return a result.
func (r *run) stateAtRest() (state any, known bool) {
	if slices.ContainsFunc(r.processes, func(p *Process) bool { return p.running > 0 || p.stalled }) {
		return nil, false
	}
	r.unlocked(func() { state, known = r.reader.state() })
	return state, known
}
