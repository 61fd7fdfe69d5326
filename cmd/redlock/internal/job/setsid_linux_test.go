package job

import (
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

func TestJobHasTheStatusOfTheProgramBehindSetsid(t *testing.T) {
	tests := map[string]struct {
		script string
		want   int
	}{
		"success":         {script: `exec setsid true`, want: 0},
		"failure":         {script: `exec setsid sh -c 'exit 3'`, want: 3},
		"signal":          {script: `exec setsid sh -c 'kill -KILL $$'`, want: killedResult.Status},
		"missing program": {script: `exec setsid /no/such/program`, want: 127},
		"forced fork":     {script: `exec setsid --fork sh -c 'exit 3'`, want: 3},
		"two setsids":     {script: `exec setsid setsid sh -c 'exit 3'`, want: 3},

		// Each cat orders the exits, because it reads until the failing process is gone.
		"failure before another program succeeds": {
			script: `exec setsid sh -c 'mkfifo fifo; setsid cat fifo & exec >fifo; exit 3'`,
			want:   3,
		},
		"failure while setsid waits": {
			script: `exec setsid --wait sh -c 'setsid --fork sh -c "exit 3" | cat'`,
			want:   3,
		},
		"failure of the program that setsid waits for": {
			script: `exec setsid --wait sh -c 'setsid --fork sh -c "exit 3" | cat; exit 4'`,
			want:   4,
		},

		"failure of a background process":     {script: `exec setsid sh -c '(env false &) | cat'`, want: 0},
		"failure of another command's daemon": {script: `setsid --fork false | cat`, want: 0},
		"failure of the daemon of a command with a similar name": {
			script: `ln -s /bin/sh 'setsid)'; exec './setsid)' -c 'setsid --fork false | cat'`,
			want:   0,
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, Result{Status: tt.want}, runScript(t, tt.script, superviseDaemons))
		})
	}
}

// ssh-agent starts its session in this way, and exits with 2 when a script stops it.
func TestJobIgnoresTheStatusOfAProgramThatDaemonizesItself(t *testing.T) {
	testenv.Program(t, "perl")
	const script = `exec setsid --wait perl -MPOSIX -e 'exit 0 if fork; setsid; exit 2'`

	assert.Equal(t, Result{Status: 0}, runScript(t, script, superviseDaemons))
}

func TestLeaveDaemonsIgnoresTheStatusOfTheProgramBehindSetsid(t *testing.T) {
	// The loop ends once the keeper has reaped the daemon.
	const script = `exec setsid --wait sh -c '
		daemon=$(setsid --fork sh -c "echo \$\$; exit 3")
		while kill -0 $daemon; do sleep 0.01; done'`

	assert.Equal(t, Result{Status: 0}, runScript(t, script, ignoreDaemons))
}

// A script can stop all its processes with kill -- -$$ only if it leads its group.
func TestCommandLeadsItsProcessGroup(t *testing.T) {
	got := runScript(t, `kill -TERM -$$`, superviseDaemons)

	assert.Equal(t, Result{Status: signalStatus + int(syscall.SIGTERM)}, got)
}

// runScript runs a script as a job in an empty folder, and returns its result.
func runScript(t *testing.T, text string, leaveDaemons bool) Result {
	t.Helper()
	t.Chdir(t.TempDir())
	cmd, _ := scriptCommand(t, text)
	t.Cleanup(func() { killChildren(t) })
	j, err := Start(Spec{Cmd: cmd, KillAfter: time.Hour, LeaveDaemons: leaveDaemons})
	require.NoError(t, err)
	return receive(t, j.Done)
}
