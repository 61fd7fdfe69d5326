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

	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/testenv/testnet"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// Scripts depend on the numbers, and the other tests use only the constants.
func TestExitStatusesKeepTheirNumbers(t *testing.T) {
	statuses := map[int]int{
		0:   exitHealthy,
		1:   exitWarning,
		2:   exitCritical,
		64:  exitUsage,
		65:  exitForeign,
		66:  exitNoFile,
		69:  exitNoQuorum,
		70:  exitInternal,
		74:  exitFileError,
		75:  exitNotGranted,
		78:  exitUnfit,
		79:  exitLockLost,
		80:  exitStale,
		126: exitNotExecutable,
		127: exitNotFound,
		128: exitSignal,
	}
	for want, got := range statuses {
		assert.Equal(t, want, got)
	}
}

func TestRunExitsWith75AfterALateGrant(t *testing.T) {
	for name, skip := range map[string]bool{"by default": false, "with --skip-if-held": true} {
		onFakeHost(t, name, func(t *testing.T, h *fakeHost) {
			h.skipIfHeld = skip

			// The client pauses for a whole lease at the start of each round.
			pause := redlock.WithTrace(&redlock.Trace{RoundStarted: func(redlock.Op, string) { time.Sleep(h.ttl) }})

			err := h.runExpecting(exitNotGranted, neverStarted, pause)

			assert.Contains(t, describe(err), "use a longer --ttl")
		})
	}
}

func TestRunKeepsTheStatusOfItsJobIfTheReleaseFails(t *testing.T) {
	for name, status := range map[string]int{"success": 0, "failure": 7} {
		onFakeHost(t, name, func(t *testing.T, h *fakeHost) {
			h.command = fakeCommand{work: 2 * time.Second, status: status}
			h.at(time.Second, h.stopMasters)

			h.runExpecting(status, jobEvents{started, exited})
			assert.Contains(t, h.stderr.String(), "too few masters confirmed the release")
		})
	}
}

func TestRunReportsAStaleTokenRatherThanALostLock(t *testing.T) {
	causes := map[string]func(*fakeHost){
		"limit":      func(h *fakeHost) { h.limit = h.ttl },
		"outage":     func(h *fakeHost) { h.at(time.Second, h.stopMasters) },
		"revocation": func(h *fakeHost) { h.at(time.Second, h.revoke) },
	}
	for name, cause := range causes {
		onFakeHost(t, name, func(t *testing.T, h *fakeHost) {
			h.command = fakeCommand{polite: true, status: exitStale}
			cause(h)

			h.runExpecting(exitStale, jobEvents{started, gotSIGTERM, exited})
		})
	}
}

func TestRunAndLeadExitWithTheSignalThatInterruptsTheirWait(t *testing.T) {
	statuses := map[syscall.Signal]int{
		syscall.SIGHUP:  129,
		syscall.SIGINT:  130,
		syscall.SIGQUIT: 131,
		syscall.SIGTERM: 143,
	}
	for name, leads := range map[string]bool{"run": false, "lead": true} {
		for s, status := range statuses {
			onFakeHost(t, name+"/"+s.String(), func(t *testing.T, h *fakeHost) {
				h.leads = leads
				h.skipIfHeld = !leads // an interrupted run must not count as skipped
				h.wait = forever
				h.steal()
				h.at(time.Second, h.sendSignal(s))

				h.runExpecting(status, neverStarted)
			})
		}
	}
}

// commandsWithMasters has a command line for each subcommand that connects to the masters.
var commandsWithMasters = []string{
	"run --key k true", "lead --key k true", "status k", "list", "revoke k", "doctor", "bench", "init --longest-ttl 1m",
}

func TestCommandsHaveAStatusForAServerThatTheyCannotUse(t *testing.T) {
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
			<-waiting.Done()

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
		got := executeWithBrokenStreams(env, strings.Fields(command)...)

		got.assertExit(t, exitInternal, "no space left")
	}
}

func TestReadAndWriteExitWith74IfTheirStreamFails(t *testing.T) {
	path := filepath.Join(t.TempDir(), "report")

	execute(withToken("33"), "write", path).assertExit(t, 0)

	executeWithBrokenStreams(withToken("33"), "read", path).assertExit(t, exitFileError, "no space left")
	executeWithBrokenStreams(withToken("33"), "write", path).assertExit(t, exitFileError, "unexpected EOF")
	assertFile(t, path, "input\n")
}

func TestStatusTakesItsExitStatusOnlyFromSlotZero(t *testing.T) {
	c := startMasters(t, 3)
	c.acquire("k", redlock.WithSlots(2))
	c.acquire("k", redlock.WithSlots(2))
	c.onMaster(1).do("DEL {k}:slot:1")
	c.killMaster(2) // slot 1 is now held on one master, free on one, and unknown on the third

	execute(c.env(), "status", "{k}:slot:1").assertExit(t, exitNoQuorum, "unknown")
	execute(c.env(), "status", "k").assertExit(t, 0, "unknown")
}

func TestDescribeUsesTheOperationsVerb(t *testing.T) {
	wantByOperation := map[string]string{
		"acquire": "2 of 5 masters granted it",
		"extend":  "2 of 5 masters extended it",
		"release": "2 of 5 masters released it",
		"status":  "2 of 5 masters answered",
	}
	for op, want := range wantByOperation {
		got := describe(&redlock.QuorumError{Op: op, Name: "k", Won: 2, Unknown: 3, Need: 3})

		assert.Contains(t, got, want)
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

func TestCommandsDoNotRepeatAnAddressInItsDialError(t *testing.T) {
	addr := testnet.UnusedAddr(t)

	for _, command := range []string{"run --key=k --wait=0 true", "status k", "list", "doctor"} {
		for _, url := range []string{addr, addr + "?master_name=main"} {
			got := execute(envWith(url), strings.Fields(command)...)

			assert.Contains(t, got.output(), "dial tcp: connect:", "%s with %s", command, url)
		}
	}
}
