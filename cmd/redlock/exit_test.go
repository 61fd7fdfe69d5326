//go:build unix

package main

import (
	"context"
	"io"
	"net"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testnet"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// Scripts depend on the numbers, and the other tests use only the constants.
func TestExitStatusesKeepTheirNumbers(t *testing.T) {
	assert.Equal(t, 0, exitHealthy)
	assert.Equal(t, 1, exitWarning)
	assert.Equal(t, 2, exitCritical)
	assert.Equal(t, 64, exitUsage)
	assert.Equal(t, 65, exitForeign)
	assert.Equal(t, 66, exitNoFile)
	assert.Equal(t, 69, exitNoQuorum)
	assert.Equal(t, 70, exitInternal)
	assert.Equal(t, 74, exitFileError)
	assert.Equal(t, 75, exitNotGranted)
	assert.Equal(t, 78, exitUnfit)
	assert.Equal(t, 79, exitLockLost)
	assert.Equal(t, 80, exitStale)
	assert.Equal(t, 126, exitNotExecutable)
	assert.Equal(t, 127, exitNotFound)
	assert.Equal(t, 128, exitSignal)
}

// onFakeHost runs a subtest in virtual time, with fake masters and a fake job. Its runExpecting method runs
// redlock, and checks both the exit status and what happened to the job.

// A grant that arrives after its lease has expired is useless. No other client holds the lock, so --skip-if-held
// must not turn this failure into a success.
func TestRunExitsWith75AfterALateGrant(t *testing.T) {
	tests := []struct {
		name       string
		skipIfHeld bool
	}{
		{name: "by default", skipIfHeld: false},
		{name: "with --skip-if-held", skipIfHeld: true},
	}
	for _, tt := range tests {
		onFakeHost(t, tt.name, func(t *testing.T, h *fakeHost) {
			h.skipIfHeld = tt.skipIfHeld

			// The client pauses for a whole lease at the start of each round.
			pause := redlock.WithTrace(&redlock.Trace{RoundStarted: func(redlock.Op, string) { time.Sleep(h.ttl) }})

			err := h.runExpecting(exitNotGranted, neverStarted, pause)

			assert.Contains(t, describe(err), "use a longer --ttl")
		})
	}
}

func TestRunKeepsTheStatusOfItsJobIfTheReleaseFails(t *testing.T) {
	tests := []struct {
		name      string
		jobStatus int
	}{
		{name: "success", jobStatus: 0},
		{name: "failure", jobStatus: 7},
	}
	for _, tt := range tests {
		onFakeHost(t, tt.name, func(t *testing.T, h *fakeHost) {
			h.command = fakeCommand{work: 2 * time.Second, status: tt.jobStatus}
			h.at(time.Second, h.stopMasters)

			h.runExpecting(tt.jobStatus, jobEvents{started, exited})
			assert.Contains(t, h.stderr.String(), "too few masters confirmed the release")
		})
	}
}

// When the lock is lost, run sends SIGTERM to the job. This job obeys (it is polite), and exits with the status
// for a stale token, which run must pass on.
func TestRunReportsAStaleTokenRatherThanALostLock(t *testing.T) {
	tests := []struct {
		name     string
		loseLock func(*fakeHost)
	}{
		{name: "limit", loseLock: func(h *fakeHost) { h.limit = h.ttl }},
		{name: "outage", loseLock: func(h *fakeHost) { h.at(time.Second, h.stopMasters) }},
		{name: "revocation", loseLock: func(h *fakeHost) { h.at(time.Second, h.revoke) }},
	}
	for _, tt := range tests {
		onFakeHost(t, tt.name, func(t *testing.T, h *fakeHost) {
			h.command = fakeCommand{polite: true, status: exitStale}
			tt.loseLock(h)

			h.runExpecting(exitStale, jobEvents{started, gotSIGTERM, exited})
		})
	}
}

func TestRunAndLeadExitWithTheSignalThatInterruptsTheirWait(t *testing.T) {
	tests := []struct {
		signal     syscall.Signal
		wantStatus int // 128 plus the signal's number
	}{
		{signal: syscall.SIGHUP, wantStatus: 129},
		{signal: syscall.SIGINT, wantStatus: 130},
		{signal: syscall.SIGQUIT, wantStatus: 131},
		{signal: syscall.SIGTERM, wantStatus: 143},
	}
	for _, command := range []string{"run", "lead"} {
		for _, tt := range tests {
			onFakeHost(t, command+"/"+tt.signal.String(), func(t *testing.T, h *fakeHost) {
				h.leads = command == "lead"
				h.skipIfHeld = command == "run" // an interrupted run must not count as skipped
				h.wait = forever
				h.steal() // another client holds the lock
				h.at(time.Second, h.sendSignal(tt.signal))

				h.runExpecting(tt.wantStatus, neverStarted)
			})
		}
	}
}

// commandsWithMasters has a command line for each subcommand that connects to the masters.
var commandsWithMasters = []string{
	"run --key k true", "lead --key k true", "status k", "list", "revoke k", "doctor", "bench",
}

// The library's advice shows a password in a URL, which these commands refuse as an argument.
func TestRunAndLeadSayWhereAMissingPasswordBelongs(t *testing.T) {
	const noAuth = "-NOAUTH Authentication required."
	master := masterstest.Answering(t, map[string]string{"TIME": noAuth, "INFO": noAuth, "EVAL": noAuth, "EVALSHA": noAuth})

	for _, command := range []string{"run", "lead"} {
		execute(envWith(master), command, "--key=k", "true").assertExit(t, exitNoQuorum, passwordPlaces)
	}
}

func TestCommandsHaveAStatusForAServerThatTheyCannotUse(t *testing.T) {
	// One fake server replies like a Sentinel, and the other like a master that requires a password.
	const noAuth = "-NOAUTH Authentication required."
	sentinel := masterstest.Answering(t, map[string]string{"TIME": "-ERR unknown command 'time'", "SENTINEL": noAuth})
	protected := masterstest.Answering(t, map[string]string{
		"TIME":    noAuth,
		"INFO":    noAuth,
		"EVAL":    noAuth,
		"EVALSHA": noAuth,
		"SCAN":    noAuth,
	})

	for _, command := range commandsWithMasters {
		t.Run(command, func(t *testing.T) {
			args := strings.Fields(command)
			unfit, noQuorum := exitUnfit, exitNoQuorum
			if command == "doctor" { // doctor reports a severity instead of a cause
				unfit, noQuorum = exitCritical, exitCritical
			}

			execute(envWith(sentinel), args...).assertExit(t, unfit, "is a Sentinel")
			execute(envWith(protected), args...).assertExit(t, noQuorum)
			execute(nil, args...).assertExit(t, exitUsage, "no masters")
		})
	}
}

// A stallingConn drops each request that works on keys, and calls stalled.
type stallingConn struct {
	net.Conn
	stalled func()
}

// keyRequest matches the name of a command that works on keys, as it appears on the wire.
var keyRequest = regexp.MustCompile(`(?i)\n(eval|evalsha|scan|get|mget)\r`)

func (c stallingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if keyRequest.Match(p[:n]) {
		c.stalled()
		io.Copy(io.Discard, c.Conn)
		return 0, io.EOF
	}
	return n, err
}

func TestCommandsExitWithTheSignalThatInterruptsARequest(t *testing.T) {
	t.Parallel() // list exits only after the timeout of its request
	relay := testnet.RelayTo(startMasters(t, 1).masters[0].Addr())

	for _, command := range commandsWithMasters {
		t.Run(command, func(t *testing.T) {
			waiting, stalled := context.WithCancel(bounded(t))
			defer stalled()
			addr := testnet.Serve(t, func(conn net.Conn) { relay(stallingConn{Conn: conn, stalled: stalled}) })
			p := startRedlock(t, envWith(addr), strings.Fields(command)...)
			<-waiting.Done() // the command now waits for a reply that will never come

			p.signal(syscall.SIGTERM)

			p.wait().assertExit(t, exitSIGTERM, "interrupted by a signal")
		})
	}
}

// fullDisk is a writer that always fails with ENOSPC.
type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

// executeWithBrokenStreams runs the command with a truncated input, and with its output on a full disk.
func executeWithBrokenStreams(env []string, args ...string) result {
	var stderr sharedOutput
	stdin := io.MultiReader(strings.NewReader("half"), iotest.ErrReader(io.ErrUnexpectedEOF))
	status := run(args, env, stdin, fullDisk{}, &stderr)
	return result{args: args, status: status, stderr: stderr.String()}
}

func TestReportsExitWith70IfTheirOutputFails(t *testing.T) {
	env := startMasters(t, 1).env()

	for _, command := range []string{"status k", "status k --json", "list", "list --json", "doctor", "doctor --json"} {
		t.Run(command, func(t *testing.T) {
			got := executeWithBrokenStreams(env, strings.Fields(command)...)

			got.assertExit(t, exitInternal, "no space left")
		})
	}
}

func TestReadAndWriteExitWith74IfTheirStreamFails(t *testing.T) {
	path := filepath.Join(t.TempDir(), "report")
	env := withToken("33")                                    // any token will do
	execute(env, "write", path, "--", "cat").assertExit(t, 0) // execute supplies "input\n" as the standard input

	executeWithBrokenStreams(env, "read", path).assertExit(t, exitFileError, "no space left")
	executeWithBrokenStreams(env, "write", path, "--", "cat").assertExit(t, exitFileError, "unexpected EOF")
	assertFile(t, path, "input\n") // the failed write has changed nothing
}

func TestStatusTakesItsExitStatusOnlyFromSlotZero(t *testing.T) {
	c := startMasters(t, 3)
	c.acquire("k", redlock.WithSlots(2))
	c.acquire("k", redlock.WithSlots(2))
	c.onMaster(1).do("DEL {k}:slot:1")
	c.killMaster(2) // slot 1 is now held on one master, free on one, and unknown on the third

	execute(c.env(), "status", "{k}:slot:1").assertExit(t, exitNoQuorum, "unknown")

	// The whole lock also shows slot 1 as unknown, but slot 0 is still held on a quorum.
	execute(c.env(), "status", "k").assertExit(t, 0, "unknown")
}

func TestDescribeUsesTheOperationsVerb(t *testing.T) {
	tests := []struct{ op, want string }{
		{op: "acquire", want: "2 of 5 masters granted it"},
		{op: "extend", want: "2 of 5 masters extended it"},
		{op: "release", want: "2 of 5 masters released it"},
		{op: "status", want: "2 of 5 masters answered"},
	}
	for _, tt := range tests {
		t.Run(tt.op, func(t *testing.T) {
			got := describe(&redlock.QuorumError{Op: tt.op, Name: "k", Won: 2, Unknown: 3, Need: 3})

			assert.Contains(t, got, tt.want)
		})
	}
}

func TestDescribeDoesNotBlameTheGrantForALateRelease(t *testing.T) {
	locks := redlocktest.New(t)
	l, err := locks.TryAcquire(t.Context(), "k")
	require.NoError(t, err)
	locks.Expire("k")

	got := describe(l.Release(t.Context()))

	assert.Contains(t, got, `release "k": lease expired`)
}

// Go's error reads "dial tcp ADDRESS: connect: ...". The output already names the master, so the address must be
// missing between "tcp" and "connect".
func TestCommandsDoNotRepeatAnAddressInItsDialError(t *testing.T) {
	addr := testnet.UnusedAddr(t)
	urls := map[string]string{"master": addr, "Sentinel": addr + "?master_name=main"}

	for _, command := range []string{"run --key=k --wait=0 true", "status k", "list", "doctor"} {
		for kind, url := range urls {
			t.Run(command+"/"+kind, func(t *testing.T) {
				got := execute(envWith(url), strings.Fields(command)...)

				assert.Contains(t, got.output(), "dial tcp: connect:")
			})
		}
	}
}
