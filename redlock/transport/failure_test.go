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
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var errNoKeyAccess = scriptError("NOPERM No permissions to access a key")

func TestErrorsAreClassifiedByConnectionState(t *testing.T) {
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
		assert.Equal(t, want.noConnection, noConnection(err), "noConnection(%q)", err)
		assert.Equal(t, want.broken, isBroken(err), "isBroken(%q)", err)
		assert.Equal(t, want.replyLost, replyLost(err), "replyLost(%q)", err)
		assert.Equal(t, want.unfit, suggestsUnfit(err), "suggestsUnfit(%q)", err)
	}
}

func TestTurnedAwayTellsAClosedConnectionFromATimeout(t *testing.T) {
	for err, want := range map[error]bool{
		io.EOF:        true,
		errMaxClients: true,

		&net.OpError{Op: "read", Err: syscall.ECONNRESET}:      true,
		&net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}:  false,
		&net.OpError{Op: "write", Err: os.ErrDeadlineExceeded}: false,
		&net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}:    false,
	} {
		assert.Equal(t, want, TurnedAway(err), "TurnedAway(%q)", err)
	}
}

func TestIsTransientCountsARedirectOnlyForAClientThatFollowsIt(t *testing.T) {
	cluster, single := endpoint{}, endpoint{single: new(redis.Client)}

	for err, want := range map[scriptError]struct{ cluster, single bool }{
		"TRYAGAIN later":      {cluster: true, single: true},
		"MOVED 1 127.0.0.1:1": {cluster: true},
		"OOM no memory":       {},
	} {
		assert.Equal(t, want.cluster, cluster.isTransient(err), "%q on a cluster", err)
		assert.Equal(t, want.single, single.isTransient(err), "%q on a single server", err)
	}
}

func TestDeniesKeyAndDeniesSelectTellPermissionsApart(t *testing.T) {
	tests := []struct {
		name                    string
		err                     scriptError
		deniesKey, deniesSelect bool
	}{
		{name: "key", err: errNoKeyAccess, deniesKey: true},
		{name: "SELECT", err: "NOPERM no permissions to run the 'select' command", deniesSelect: true},
		{name: "channel", err: "NOPERM No permissions to access a channel"},
		{name: "not an ACL error", err: "ERR 'select' cannot access this key"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.deniesKey, DeniesKey(tt.err))
			assert.Equal(t, tt.deniesSelect, DeniesSelect(tt.err))
		})
	}
}

// A context error would make the caller think that its own context is done.
func TestExplainTurnsEachTimeoutIntoTooLate(t *testing.T) {
	readTimeout := &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}
	for _, timeout := range []error{readTimeout, context.DeadlineExceeded, context.Canceled} {
		got := explain(timeout, time.Second)

		assert.ErrorContains(t, got, "no answer within 1s")
		assert.ErrorIs(t, got, os.ErrDeadlineExceeded)
		assert.NotErrorIs(t, got, timeout)
	}
}

func TestExplainAddsAdviceToAPoolTimeout(t *testing.T) {
	require.ErrorContains(t, explain(redis.ErrPoolTimeout, time.Second), poolAdvice)
}

func TestExplainMapsAScriptLineToItsSourceFile(t *testing.T) {
	last := strings.Count(join("batch.lua"), "\n")
	for line, want := range map[int]string{last: "batch.lua:" + strconv.Itoa(last), last + 1: "keys.lua:1"} {
		got := explain(scriptError("ERR user_script:"+strconv.Itoa(line)), time.Second)

		assert.EqualError(t, got, "ERR "+want, "line %d", line)
	}
}

func TestRedactErrorReplacesOnlyAnErrorWithASecret(t *testing.T) {
	assert.EqualError(t, RedactError(errors.New("dial redis://user:secret@host")), "dial redis://host")
	assert.ErrorIs(t, RedactError(io.EOF), io.EOF)
}

func TestKeyRulesEscapesPatternsAndUnprintableBytes(t *testing.T) {
	assert.Equal(t, `'~a\*b?c' '~é??'`, KeyRules("a*b c", "é\n\xff"))
}

// If a call of the batch has run, a second release would find the lock lost.
func TestSuggestsFormerUserOnlyIfNoCallHasRun(t *testing.T) {
	call := func(op Op, err error) Call { return Call{Request: &Request{Op: op}, Reply: Reply{Err: err}} }
	denied := func(op Op) Call { return call(op, errNoKeyAccess) }

	tests := []struct {
		name  string
		batch []Call
		want  bool
	}{
		{name: "all are denied", batch: []Call{denied(OpAcquire), denied(OpWait)}, want: true},
		{name: "one has run", batch: []Call{denied(OpAcquire), call(OpRelease, nil)}, want: false},
		{name: "one may have run", batch: []Call{denied(OpAcquire), call(OpRelease, io.EOF)}, want: false},
		{name: "only extra keys are denied", batch: []Call{denied(OpWait), denied(OpLeave), denied(OpLook)}, want: false},
		{name: "a command is denied", batch: []Call{call(OpWait, scriptError("NOPERM no evalsha"))}, want: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.want, suggestsFormerUser(tt.batch))
		})
	}
}
