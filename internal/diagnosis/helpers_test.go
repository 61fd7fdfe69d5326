package diagnosis_test

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/diagnosis"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/internal/transport"
)

func TestMain(m *testing.M) { os.Exit(testenv.FailOnBlockedGoroutines(masterstest.Main(m))) }

// startServer returns a redis-server that has run these commands, or skips the test.
func startServer(t *testing.T, commands ...string) *masters.Master {
	t.Helper()
	m := masterstest.Take(t, masters.Process, 1, masters.NoPersistence)[0]
	runCommands(t, m, commands...)
	return m
}

// runCommands runs Redis commands, which must succeed.
func runCommands(t *testing.T, m *masters.Master, commands ...string) {
	t.Helper()
	for _, command := range commands {
		masterstest.Do(t, m.Client(), masterstest.Words(command)...)
	}
}

// examine returns the health of the master at an address.
func examine(t *testing.T, addr string) diagnosis.MasterHealth {
	return examineWith(t, redis.Options{Addr: addr})
}

// examineWith returns the health of the master that o describes. It uses timeouts that even a busy
// machine will not hit.
func examineWith(t *testing.T, o redis.Options) diagnosis.MasterHealth {
	o.ReadTimeout = time.Hour
	client := redis.NewClient(&o)
	defer client.Close()

	config := &diagnosis.Config{Quorum: 1, TTL: 2 * time.Hour, Timeout: diagnosis.MasterTimeout(time.Hour)}
	return diagnosis.Examine(testenv.Bounded(t), []*transport.Redis{transport.NewRedis(client, 1)}, config).Masters[0]
}

// findingCodes returns the code of each finding, in order.
func findingCodes(m diagnosis.MasterHealth) (codes []diagnosis.FindingCode) {
	for _, f := range m.Findings {
		codes = append(codes, f.Code)
	}
	return codes
}

// mustFind returns the first finding with this code.
func mustFind(t *testing.T, m diagnosis.MasterHealth, want diagnosis.FindingCode) diagnosis.Finding {
	t.Helper()
	require.Contains(t, findingCodes(m), want, "findings: %v", m.Findings)
	return m.Findings[slices.Index(findingCodes(m), want)]
}

// assertUsable checks that locks may use a master, and that it has at least these warnings.
func assertUsable(t *testing.T, m diagnosis.MasterHealth, warnings ...diagnosis.FindingCode) {
	t.Helper()
	assert.True(t, m.Reachable, "the master must be reachable: %+v", m)
	assert.Empty(t, m.Errors)
	for _, code := range warnings {
		mustFind(t, m, code)
	}
}
