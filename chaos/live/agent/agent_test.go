//go:build long

package agent

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

// The client processes are this test binary.
func TestMain(m *testing.M) {
	RunClientIfChild()
	os.Exit(m.Run())
}

func TestCloseReportsAPanicButNotAKill(t *testing.T) {
	// The runtime ends the process after SIGABRT as after a panic.
	for signal, want := range map[syscall.Signal]error{syscall.SIGABRT: ErrPanic, syscall.SIGKILL: nil} {
		c, err := Start[Server](testenv.Bounded(t), Config{Name: "1", Scheme: "no-lock", TTL: time.Second}, nil, "")
		testenv.NoError(t, err)
		testenv.NoError(t, c.process.Signal(signal))
		<-c.process.Done()
		testenv.ErrorIs(t, c.Close(), want)
	}
}

func TestClientProgramIsTheSiblingOnlyIfTheBuildNamesItAndItExists(t *testing.T) {
	self, err := os.Executable()
	testenv.NoError(t, err)
	beside := self + "-client"
	testenv.NoError(t, os.WriteFile(beside, nil, 0o755))
	defer os.Remove(beside)
	defer func() { sibling = "" }()
	for name, want := range map[string]string{"": self, "missing": self, filepath.Base(beside): beside} {
		sibling = name
		if got, err := clientProgram(); got != want || err != nil {
			t.Errorf("with the sibling %q, the program is %s, %v", name, got, err)
		}
	}
}
