package job

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// roleVar is the environment variable that makes this binary act as the command or as its child.
const roleVar = "REDLOCK_TEST_CHILD"

// TestMain lets this test binary be the command that the tests start. It starts a copy of itself, and both wait
// forever.
func TestMain(m *testing.M) {
	switch os.Getenv(roleVar) {
	case "parent":
		os.Setenv(roleVar, "child")
		child := exec.Command(os.Args[0])
		child.Stdout = os.Stdout
		if err := child.Run(); err != nil {
			panic(err)
		}
	case "child":
		os.Stdout.WriteString("started\n")
		time.Sleep(time.Hour)
	}
	os.Exit(m.Run())
}

// startParentAndChild starts a job of two processes, and waits until both run. They share the returned output.
func startParentAndChild(t *testing.T) (*Job, *bufio.Reader) {
	t.Helper()
	r, w, err := os.Pipe()
	require.NoError(t, err)
	t.Cleanup(func() { r.Close() })

	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), roleVar+"=parent")
	cmd.Stdout, cmd.Stderr = w, os.Stderr
	j, err := Start(Spec{Cmd: cmd, KillAfter: time.Hour})
	w.Close()
	require.NoError(t, err)

	output := bufio.NewReader(r)
	line, err := output.ReadString('\n')
	require.NoError(t, err)
	require.Equal(t, "started\n", line)
	return j, output
}

func TestJobLeavesNoProcessRunning(t *testing.T) {
	endings := map[string]func(*Job){
		"deadline": func(j *Job) { j.KillAfter(0) },
		"end of the command": func(j *Job) {
			parent, _ := os.FindProcess(j.pid)
			parent.Kill()
		},
	}
	for name, end := range endings {
		t.Run(name, func(t *testing.T) {
			j, output := startParentAndChild(t)

			end(j)
			<-j.Done

			_, err := output.ReadByte()
			assert.Same(t, io.EOF, err, "the last process must have closed the pipe")
		})
	}
}
