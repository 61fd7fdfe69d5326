package redlocktest

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

var (
	leadingComments = regexp.MustCompile(`(?s)^(\s*(` + comment + `))+`)
	arguments       = regexp.MustCompile(`(?s) \[.*\]$`)
	columnList      = regexp.MustCompile(`(?i)^(select) .*? (from [^(])`)
	verbAndTable    = regexp.MustCompile(`(?i)^(update \S+ set|insert( \w+)*? into [^\s(]+|\S+)`)
	lastTable       = regexp.MustCompile(`(?i)^select .*( from [^\s()]+)`)
	number          = regexp.MustCompile(`\d+`)
)

// brief abbreviates a step's description for the trace. guard names the function in package fence
// that sent the step, if any. Users do not write a guard's statements themselves, so only the table
// and the first arguments of those are shown.
func brief(what, guard string) string {
	const maxText, maxArgs, maxGuardArgs = 160, 200, 60
	if rest := leadingComments.ReplaceAllString(what, ""); rest != "" {
		what = rest
	}
	args := arguments.FindString(what)
	what = oneLine(strings.TrimSuffix(what, args))
	switch {
	case guard != "":
		return oneLine(fmt.Sprintf("%s (%s) %s", briefGuard(what), guard, cutMiddle(args, maxGuardArgs)))
	case len(what) <= maxText:
		return oneLine(what + " " + cutMiddle(args, maxArgs))
	}
	sameShape := func(a, b string) bool { return shape(a) == shape(b) }
	statements := slices.CompactFunc(strings.Split(what, "; "), sameShape)
	for i, statement := range statements {
		if len(statement) > maxText {
			statements[i] = cutMiddle(columnList.ReplaceAllString(statement, "$1 ... $2"), maxText)
		}
	}
	if all := strings.Count(what, "; ") + 1; all > len(statements) {
		statements = append(statements, fmt.Sprintf("... (%d statements)", all))
	}
	return oneLine(strings.Join(statements, "; ") + " " + cutMiddle(args, maxArgs))
}

// briefGuard reduces a guard's long statement to its verb and table or, for a Redis script, to its
// last arguments.
func briefGuard(statement string) string {
	const limit = 50
	runes := []rune(statement)
	if len(runes) <= limit {
		return statement
	}
	text := verbAndTable.FindString(statement) + " ..."
	if table := lastTable.FindStringSubmatch(statement); table != nil {
		return text + table[1]
	}
	if strings.HasPrefix(statement, "eval") { // a Redis script's keys and values come last
		tail := string(runes[len(runes)-limit:])
		return text + tail[max(strings.Index(tail, " "), 0):]
	}
	return text
}

// shape strips the arguments and numbers from a description, so that requests from different
// iterations of a loop compare equal.
func shape(what string) string {
	return number.ReplaceAllString(arguments.ReplaceAllString(what, ""), "0")
}

// cutMiddle shortens text to about n characters by eliding the middle. The end is kept because it
// identifies the rows that a statement affects.
func cutMiddle(text string, n int) string {
	runes := []rune(oneLine(text))
	if len(runes) <= n {
		return string(runes)
	}
	return string(runes[:n-n/3]) + " ... " + string(runes[len(runes)-n/3:])
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }
