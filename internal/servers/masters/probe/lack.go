package probe

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"

	"github.com/quorumlock/quorumlock/internal/servers/cmdline"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/prereq"
)

// A Lack explains why real masters lack a capability on this machine and what the user can do about
// it.
type Lack struct {
	Cause  string // a short phrase
	Advice string // fits on one 80-column line; includes a command if one would help

	OfMachine  bool // this machine cannot build the clock-shifting library
	fixesCause bool // Advice fixes the cause rather than working around it
}

func (l *Lack) Error() string { return l.Cause + ". " + l.Advice }

// lackOf builds a Lack from err, with advice that starts with goal. A [prereq.Error] supplies its
// own cause and possibly a fix. Without a fix, the advice is to install a server or, if one is already
// installed, to rerun with the given settings to see the full error.
func lackOf(goal, cause string, err error, settings ...string) *Lack {
	const maxRunes = 110
	known, ok := errors.AsType[*prereq.Error](err)
	if ok {
		cause = known.Error() // not truncated, because Docker puts the reason last
	} else if runes := []rune(collapseSpace(cause)); len(runes) > maxRunes {
		cause = string(runes[:maxRunes]) + "..."
	}
	l := &Lack{Cause: collapseSpace(cause), fixesCause: ok && known.Command != ""}
	switch install := prereq.Install(prereq.Redis); {
	case l.fixesCause:
		l.Advice = goal + ", run: " + known.Command
	case prereq.Find("redis-server", "valkey-server", os.Getenv("REDLOCK_REDIS_SERVER")) != "":
		l.Advice = "To see the whole error, run: " + cmdline.Suggest("run", settings...)
	case install != "":
		l.Advice = goal + ", run: " + install
	default:
		l.Advice = goal + ", install Redis 6.2 or later, or Valkey."
	}
	return l
}

// lackIn explains why the masters in pool cannot run scenario. It returns nil if err is nil.
func lackIn(pool *masters.Pool, scenario, what string, err error) *Lack {
	if err == nil {
		return nil
	}
	l := lackOf("To use only real Redis", fmt.Sprintf("%s: %s", what, rootCause(err)), err, "NODES="+pool.String(), "SCENARIO="+scenario)
	l.OfMachine = scenario == clockScenario && errors.Is(err, masters.ErrUnsupported)
	if scenario == clockScenario && runtime.GOOS != "linux" {
		l.Advice = "There is no fix on this system: the harness can step a real server's clock only on Linux."
	}
	return l
}

// rootCause returns the message of the innermost error, without the context wrapped around it. If
// an error quotes a log, rootCause returns the last line, which usually gives the reason.
func rootCause(err error) string {
	for {
		if joined, ok := err.(interface{ Unwrap() []error }); ok {
			err = joined.Unwrap()[0]
			continue
		}
		text := strings.TrimSpace(err.Error())
		inner := errors.Unwrap(err)
		if inner == nil {
			return text
		}
		if !strings.HasSuffix(collapseSpace(text), collapseSpace(inner.Error())) {
			return text[strings.LastIndexByte(text, '\n')+1:]
		}
		err = inner
	}
}

// Line formats err as a single line. If err quotes a log, Line keeps only the first line, which
// describes what failed, and the last, which usually gives the reason.
func Line(err error) string {
	lines := strings.Split(strings.TrimSpace(masters.Reason(err)), "\n")
	if len(lines) > 2 {
		lines = []string{lines[0], "...", lines[len(lines)-1]}
	}
	return collapseSpace(strings.Join(lines, " "))
}

// collapseSpace replaces each run of white space in text with a single space.
func collapseSpace(text string) string { return strings.Join(strings.Fields(text), " ") }
