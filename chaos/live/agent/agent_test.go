package agent

import (
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

// The client processes are this test binary.
func TestMain(m *testing.M) {
	logging.Disable()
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
