//go:build unix

package suite

import (
	"os"
	"testing"

	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/quorumlock/chaos/live/agent"
)

// The client processes are this test binary, once more.
func TestMain(m *testing.M) {
	logging.Disable()
	agent.RunClientIfChild()
	os.Exit(m.Run())
}
