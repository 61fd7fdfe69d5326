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

// errNoKeyAccess is a server's reply if its ACL denies access to a key.
var errNoKeyAccess = scriptError("NOPERM No permissions to access a key")

func TestErrorsAreClassifiedByConnectionState(t *testing.T) {
	tests := []struct {
		name string
		err  error

		wantNoConnection bool // the connection failed, or the server refuses all commands
		wantBroken       bool // an established connection failed
		wantReplyLost    bool // the server may have run the command
		wantUnfit        bool // the server may be unsuitable as a master
	}{
		{name: "closed by the server", err: io.EOF, wantNoConnection: true, wantBroken: true, wantReplyLost: true},
		{
			name:             "failed read",
			err:              &net.OpError{Op: "read", Err: syscall.ECONNRESET},
			wantNoConnection: true,
			wantBroken:       true,
			wantReplyLost:    true,
		},
		{
			name:             "failed write",
			err:              &net.OpError{Op: "write", Err: syscall.EPIPE},
			wantNoConnection: true,
			wantBroken:       true,
		},
		{name: "failed dial", err: &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}, wantNoConnection: true},
		{name: "server is loading", err: scriptError("LOADING the data"), wantNoConnection: true},
		{name: "wrong password", err: scriptError("WRONGPASS invalid"), wantNoConnection: true},
		{name: "out of memory", err: scriptError("OOM no memory")},
		{name: "replica", err: scriptError("READONLY replica"), wantUnfit: true},
		{name: "unknown error", err: scriptError("ERR unknown"), wantUnfit: true},
		{name: "denied key", err: errNoKeyAccess, wantUnfit: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.wantNoConnection, noConnection(tt.err), "noConnection")
			assert.Equal(t, tt.wantBroken, isBroken(tt.err), "isBroken")
			assert.Equal(t, tt.wantReplyLost, replyLost(tt.err), "replyLost")
			assert.Equal(t, tt.wantUnfit, suggestsUnfit(tt.err), "suggestsUnfit")
		})
	}
}

// A server at its connection limit turns a client away: it accepts the connection, and then closes it.
func TestTurnedAwayTellsAClosedConnectionFromATimeout(t *testing.T) {
	tests := []struct {
		name string
		err  error
		want bool
	}{
		{name: "closed", err: io.EOF, want: true},
		{name: "too many clients", err: errMaxClients, want: true},
		{name: "reset", err: &net.OpError{Op: "read", Err: syscall.ECONNRESET}, want: true},
		{name: "read timeout", err: &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}, want: false},
		{name: "write timeout", err: &net.OpError{Op: "write", Err: os.ErrDeadlineExceeded}, want: false},
		{name: "never accepted", err: &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}, want: false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.want, TurnedAway(tt.err))
		})
	}
}

func TestIsTransientCountsARedirectOnlyForAClientThatFollowsIt(t *testing.T) {
	cluster := endpoint{} // without a single server's client, it follows redirects
	single := endpoint{single: new(redis.Client)}

	tests := []struct {
		name                        string
		err                         scriptError
		wantOnCluster, wantOnSingle bool
	}{
		{name: "migrating slot", err: "TRYAGAIN later", wantOnCluster: true, wantOnSingle: true},
		{name: "redirect", err: "MOVED 1 127.0.0.1:1", wantOnCluster: true, wantOnSingle: false},
		{name: "out of memory", err: "OOM no memory", wantOnCluster: false, wantOnSingle: false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.wantOnCluster, cluster.isTransient(tt.err), "on a cluster")
			assert.Equal(t, tt.wantOnSingle, single.isTransient(tt.err), "on a single server")
		})
	}
}

func TestDeniesKeyAndDeniesSelectTellPermissionsApart(t *testing.T) {
	tests := []struct {
		name                            string
		err                             scriptError
		wantDeniesKey, wantDeniesSelect bool
	}{
		{name: "key", err: errNoKeyAccess, wantDeniesKey: true},
		{name: "SELECT", err: "NOPERM no permissions to run the 'select' command", wantDeniesSelect: true},
		{name: "channel", err: "NOPERM No permissions to access a channel"},
		{name: "not an ACL error", err: "ERR 'select' cannot access this key"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.wantDeniesKey, DeniesKey(tt.err))
			assert.Equal(t, tt.wantDeniesSelect, DeniesSelect(tt.err))
		})
	}
}

// A context error would make the caller think that its own context is done.
func TestExplainTurnsEachTimeoutIntoTooLate(t *testing.T) {
	readTimeout := &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}
	for _, timeout := range []error{readTimeout, context.DeadlineExceeded, context.Canceled} {
		t.Run(timeout.Error(), func(t *testing.T) {
			got := explain(timeout, time.Second)

			assert.ErrorContains(t, got, "no answer within 1s")
			assert.ErrorIs(t, got, os.ErrDeadlineExceeded)
			assert.NotErrorIs(t, got, timeout)
		})
	}
}

func TestExplainAddsAdviceToAPoolTimeout(t *testing.T) {
	require.ErrorIs(t, explain(redis.ErrPoolTimeout, time.Second), errPoolInUse)
}

// The script is a concatenation of files that begins with batch.lua and keys.lua. A server knows only
// the line numbers of the whole script.
func TestExplainMapsAScriptLineToItsSourceFile(t *testing.T) {
	batchLines := strings.Count(join("batch.lua"), "\n")
	tests := []struct {
		name string
		line int
		want string
	}{
		{name: "end of the first file", line: batchLines, want: "ERR batch.lua:" + strconv.Itoa(batchLines)},
		{name: "start of the second file", line: batchLines + 1, want: "ERR keys.lua:1"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			fromServer := scriptError("ERR user_script:" + strconv.Itoa(tt.line))

			got := explain(fromServer, time.Second)

			assert.EqualError(t, got, tt.want)
		})
	}
}

func TestRedactErrorReplacesOnlyAnErrorWithASecret(t *testing.T) {
	assert.EqualError(t, RedactError(errors.New("dial redis://user:secret@host")), "dial redis://host")
	assert.ErrorIs(t, RedactError(io.EOF), io.EOF)
}

// A rule has the form '~PATTERN', in which a question mark matches any one byte.
func TestKeyRulesEscapesPatternsAndUnprintableBytes(t *testing.T) {
	tests := []struct {
		name string
		keys []string
		want string
	}{
		{name: "an asterisk is escaped", keys: []string{"a*b"}, want: `'~a\*b'`},
		{name: "a space becomes a wildcard", keys: []string{"b c"}, want: `'~b?c'`},
		{name: "an accented letter is kept", keys: []string{"é"}, want: `'~é'`},
		{name: "a newline becomes a wildcard", keys: []string{"\n"}, want: `'~?'`},
		{name: "invalid UTF-8 becomes a wildcard", keys: []string{"\xff"}, want: `'~?'`},
		{name: "all of these in two keys", keys: []string{"a*b c", "é\n\xff"}, want: `'~a\*b?c' '~é??'`},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.want, KeyRules(tt.keys...))
		})
	}
}

// After credentials are rotated, an old connection may still be authenticated as the former user, who
// has lost all permissions. The client then retries the batch on another connection. It must not do so
// if any call has run, because a repeated release would report the lock as lost.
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
		// These operations use keys that even the current user may not be allowed to access.
		{name: "only extra keys are denied", batch: []Call{denied(OpWait), denied(OpLeave), denied(OpLook)}, want: false},
		{name: "a command is denied", batch: []Call{call(OpWait, scriptError("NOPERM no evalsha"))}, want: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.want, suggestsFormerUser(tt.batch))
		})
	}
}

func TestExplainKeepsADialTimeoutADialError(t *testing.T) {
	got := explain(&net.OpError{Op: "dial", Net: "tcp", Err: context.DeadlineExceeded}, time.Second)

	assert.True(t, failedIn("dial", got))
	assert.EqualError(t, got, "no answer within 1s: i/o timeout (dial tcp: context deadline exceeded)")
	assert.ErrorIs(t, got, os.ErrDeadlineExceeded)
	assert.NotErrorIs(t, got, context.DeadlineExceeded)
}
