package trial

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/suite/cmdline"
	"github.com/quorumlock/quorumlock/internal/cure"
)

// A Lack says why real masters cannot do something on this machine, and what the user can do about it.
type Lack struct {
	Cause  string // a short phrase
	Advice string // one line for a screen of 80 columns, with a command if one helps

	OfMachine bool // this machine cannot build the library that changes a clock
	isCure    bool // the advice removes this cause, and does not work around it
}

func (l *Lack) Error() string { return l.Cause + ". " + l.Advice }

// lackOf explains an error. Unless the error knows its own cause and cure, the advice is to install a server. If the machine
// has one, the advice is to repeat the run with these settings, so that it shows the whole error.
func lackOf(cause string, err error, settings ...string) *Lack {
	const run, mostRunes = "To use only real Redis, run: ", 110
	known, ok := errors.AsType[*cure.Error](err)
	if ok {
		cause = known.Error() // in full, because Docker's errors end with their reason
	} else if runes := []rune(words(cause)); len(runes) > mostRunes {
		cause = string(runes[:mostRunes]) + "..."
	}
	l := &Lack{Cause: words(cause), isCure: ok && known.Command != ""}
	switch install := cure.Install(cure.Redis); {
	case l.isCure:
		l.Advice = run + known.Command
	case cure.Find("redis-server", "valkey-server", os.Getenv("REDLOCK_REDIS_SERVER")) != "":
		l.Advice = "To see the whole error, run: " + cmdline.Suggest("run", settings...)
	case install != "":
		l.Advice = run + install
	default:
		l.Advice = "To use only real Redis, install Redis 6.2 or later, or Valkey."
	}
	return l
}

// lackIn explains why the masters of a pool cannot play a scenario. It returns nil if err is nil.
func lackIn(pool *masters.Pool, scenario, what string, err error) *Lack {
	if err == nil {
		return nil
	}
	l := lackOf(fmt.Sprintf("%s: %s", what, rootCause(err)), err, "NODES="+pool.String(), "SCENARIO="+scenario)
	l.OfMachine = scenario == clockScenario && errors.Is(err, masters.ErrUnsupported)
	if scenario == clockScenario && runtime.GOOS != "linux" {
		l.Advice = "No command helps here: only Linux lets the harness step a real server's clock."
	}
	return l
}

// rootCause returns the innermost error without the steps that led to it. Of an error that quotes a log it returns the last
// line, which usually says why.
func rootCause(err error) string {
	for {
		if joined, ok := err.(interface{ Unwrap() []error }); ok {
			err = joined.Unwrap()[0]
			continue
		}
		text, inner := strings.TrimSpace(err.Error()), errors.Unwrap(err)
		if inner == nil {
			return text
		}
		if !strings.HasSuffix(words(text), words(inner.Error())) {
			return text[strings.LastIndexByte(text, '\n')+1:]
		}
		err = inner
	}
}

// Line returns an error as one line. Of an error that quotes a log it keeps the first line, which
// says what failed, and the last line, which usually says why.
func Line(err error) string {
	lines := strings.Split(strings.TrimSpace(masters.Reason(err)), "\n")
	if len(lines) > 2 {
		lines = []string{lines[0], "...", lines[len(lines)-1]}
	}
	return words(strings.Join(lines, " "))
}

// words returns a text with single spaces in place of its line breaks and indentation.
func words(text string) string { return strings.Join(strings.Fields(text), " ") }
