//go:build unix && long

package suite

import (
	"os"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/live/agent"
)

// The client processes are this test binary, once more.
func TestMain(m *testing.M) {
	agent.RunClientIfChild()
	os.Exit(m.Run())
}
