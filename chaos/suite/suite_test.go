//go:build unix

package suite

import (
	"os"
	"testing"

	"github.com/redis/go-redis/v9/logging"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live/agent"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/schemes"
)

// TestMain lets the test binary double as the client process that live runs start.
func TestMain(m *testing.M) {
	logging.Disable()
	agent.RunClientIfChild()
	os.Exit(m.Run())
}

// newPool returns a pool of masters that is closed when the test ends.
func newPool(t *testing.T, kind masters.Kind) *masters.Pool {
	pool := masters.NewPool(kind, t.TempDir())
	t.Cleanup(func() { pool.Close() })
	return pool
}

// schemeNamed returns the built-in lock with the given name.
func schemeNamed(t *testing.T, name string) chaos.Scheme {
	t.Helper()
	scheme, err := schemes.ByName(name)
	require.NoError(t, err)
	return scheme
}
