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

// brief returns the text of a step for a story. guard names the function of package fence that has
// sent the step, if one has. The reader has not written a guard's statement, and needs only its table
// and its first arguments.
func brief(what, guard string) string {
	const mostText, mostArgs, mostGuardArgs = 160, 200, 60
	if rest := leadingComments.ReplaceAllString(what, ""); rest != "" {
		what = rest
	}
	args := arguments.FindString(what)
	what = oneLine(strings.TrimSuffix(what, args))
	switch {
	case guard != "":
		return oneLine(fmt.Sprintf("%s (%s) %s", briefGuard(what), guard, cutMiddle(args, mostGuardArgs)))
	case len(what) <= mostText:
		return oneLine(what + " " + cutMiddle(args, mostArgs))
	}
	statements := slices.CompactFunc(strings.Split(what, "; "), func(a, b string) bool { return shape(a) == shape(b) })
	for i, statement := range statements {
		if len(statement) > mostText {
			statements[i] = cutMiddle(columnList.ReplaceAllString(statement, "$1 ... $2"), mostText)
		}
	}
	if all := strings.Count(what, "; ") + 1; all > len(statements) {
		statements = append(statements, fmt.Sprintf("... (%d statements)", all))
	}
	return oneLine(strings.Join(statements, "; ") + " " + cutMiddle(args, mostArgs))
}

func briefGuard(statement string) string {
	const most = 50
	runes := []rune(statement)
	if len(runes) <= most {
		return statement
	}
	text := verbAndTable.FindString(statement) + " ..."
	if table := lastTable.FindStringSubmatch(statement); table != nil {
		return text + table[1]
	}
	if strings.HasPrefix(statement, "eval") { // the keys and values of a Redis script come last
		tail := string(runes[len(runes)-most:])
		return text + tail[max(strings.Index(tail, " "), 0):]
	}
	return text
}

// shape returns what the requests of a loop have in common.
func shape(what string) string {
	return number.ReplaceAllString(arguments.ReplaceAllString(what, ""), "0")
}

// cutMiddle keeps about n characters of a text. Its end stays, because that names the rows of a statement.
func cutMiddle(text string, n int) string {
	runes := []rune(oneLine(text))
	if len(runes) <= n {
		return string(runes)
	}
	return string(runes[:n-n/3]) + " ... " + string(runes[len(runes)-n/3:])
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }
