package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

var errNoKeyAccess = scriptError("NOPERM No permissions to access a key")

func TestErrorShowsWhatBecameOfTheConnection(t *testing.T) {
	type result struct{ noConnection, broken, replyLost, unfit bool }
	for err, want := range map[error]result{
		io.EOF: {noConnection: true, broken: true, replyLost: true},
		&net.OpError{Op: "read", Err: syscall.ECONNRESET}:   {noConnection: true, broken: true, replyLost: true},
		&net.OpError{Op: "write", Err: syscall.EPIPE}:       {noConnection: true, broken: true},
		&net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}: {noConnection: true},

		scriptError("LOADING the data"):  {noConnection: true},
		scriptError("WRONGPASS invalid"): {noConnection: true},
		scriptError("OOM no memory"):     {},
		scriptError("READONLY replica"):  {unfit: true},
		scriptError("ERR unknown"):       {unfit: true},
		errNoKeyAccess:                   {unfit: true},
	} {
		if got := (result{noConnection(err), isBroken(err), replyLost(err), suggestsUnfit(err)}); got != want {
			t.Errorf("%v: got %+v, want %+v", err, got, want)
		}
	}
}

func TestTurnedAwayTellsAClosedConnectionFromATimeout(t *testing.T) {
	for err, want := range map[error]bool{
		io.EOF: true, errMaxClients: true,
		&net.OpError{Op: "read", Err: syscall.ECONNRESET}:      true,
		&net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}:  false,
		&net.OpError{Op: "write", Err: os.ErrDeadlineExceeded}: false,
		&net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}:    false,
	} {
		if got := TurnedAway(err); got != want {
			t.Errorf("%v: got %v, want %v", err, got, want)
		}
	}
}

func TestIsTransientCountsARedirectOnlyForAClientThatFollowsIt(t *testing.T) {
	cluster, single := endpoint{}, endpoint{single: new(redis.Client)}
	for text, want := range map[scriptError][2]bool{
		"TRYAGAIN later": {true, true}, "MOVED 1 127.0.0.1:1": {true, false}, "OOM no memory": {},
	} {
		if got := [2]bool{cluster.isTransient(text), single.isTransient(text)}; got != want {
			t.Errorf("%v: got %v, want %v", text, got, want)
		}
	}
}

func TestDeniesKeyAndDeniesSelectTellPermissionsApart(t *testing.T) {
	for err, want := range map[error][2]bool{
		errNoKeyAccess: {true, false},
		scriptError("NOPERM no permissions to run the 'select' command"): {false, true},
		scriptError("NOPERM No permissions to access a channel"):         {},
		scriptError("ERR 'select' cannot access this key"):               {},
	} {
		if got := [2]bool{DeniesKey(err), DeniesSelect(err)}; got != want {
			t.Errorf("%v: got %v, want %v", err, got, want)
		}
	}
}

// An error of a context would make the caller think that its own context has ended.
func TestExplainTurnsEachTimeoutIntoTooLate(t *testing.T) {
	for _, err := range []error{&net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}, context.DeadlineExceeded, context.Canceled} {
		got := explain(err, time.Second)
		testenv.ErrorContains(t, got, "no answer within 1s")
		if !errors.Is(got, os.ErrDeadlineExceeded) || errors.Is(got, err) {
			t.Errorf("%v becomes %v", err, got)
		}
	}
	testenv.ErrorContains(t, explain(redis.ErrPoolTimeout, time.Second), poolAdvice)
}

func TestExplainNamesTheFileOfALineInTheScript(t *testing.T) {
	last := strings.Count(join("batch.lua"), "\n")
	for line, want := range map[int]string{last: "batch.lua:" + strconv.Itoa(last), last + 1: "keys.lua:1"} {
		if got := explain(scriptError("ERR user_script:"+strconv.Itoa(line)), time.Second); got.Error() != "ERR "+want {
			t.Errorf("line %d: got %q, want %q", line, got, want)
		}
	}
}

func TestRedactErrorReplacesOnlyAnErrorWithASecret(t *testing.T) {
	if got := RedactError(errors.New("dial redis://user:secret@host")); got.Error() != "dial redis://host" {
		t.Errorf("got %q", got)
	}
	testenv.ErrorIs(t, RedactError(io.EOF), io.EOF)
}

func TestKeyRulesEscapesPatternsAndUnprintableBytes(t *testing.T) {
	if got, want := KeyRules("a*b c", "é\n\xff"), `'~a\*b?c' '~é??'`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// If a call of the batch has run, a second release would find the lock lost.
func TestSuggestsFormerUserOnlyIfNoCallHasRun(t *testing.T) {
	call := func(op Op, err error) Call { return Call{Request: &Request{Op: op}, Reply: Reply{Err: err}} }
	for about, c := range map[string]struct {
		batch []Call
		want  bool
	}{
		"all are denied":        {[]Call{call(OpAcquire, errNoKeyAccess), call(OpWait, errNoKeyAccess)}, true},
		"one has run":           {[]Call{call(OpAcquire, errNoKeyAccess), call(OpRelease, nil)}, false},
		"one may have run":      {[]Call{call(OpAcquire, errNoKeyAccess), call(OpRelease, io.EOF)}, false},
		"only the further keys": {[]Call{call(OpWait, errNoKeyAccess), call(OpLeave, errNoKeyAccess), call(OpLook, errNoKeyAccess)}, false},
		"a command is denied":   {[]Call{call(OpWait, scriptError("NOPERM no evalsha"))}, true},
	} {
		if got := suggestsFormerUser(c.batch); got != c.want {
			t.Errorf("%s: got %t", about, got)
		}
	}
}
