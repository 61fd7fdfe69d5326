// Package masterstest starts masters for tests.
package masterstest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos/masters"
	"github.com/quorumlock/quorumlock/chaos/masters/docker"
	"github.com/quorumlock/quorumlock/chaos/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/masters/kinds"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// OnEachKind runs a test with one master of each kind that this machine has: processes and embedded masters without the race
// detector, containers with it. So the two runs together cover all kinds, and run nothing twice.
func OnEachKind(t *testing.T, test func(t *testing.T, c masters.Config)) {
	for _, kind := range kinds.All() {
		if raceDetector != (kind == docker.Kind) {
			continue
		}
		t.Run(kind.String(), func(t *testing.T) {
			Need(t, kind)
			test(t, masters.Config{Kind: kind, N: 1, Dir: t.TempDir()})
		})
	}
}

// OnEachMaster is OnEachKind with a master that was started, without persistence.
func OnEachMaster(t *testing.T, test func(t *testing.T, m *masters.Master)) {
	OnEachKind(t, func(t *testing.T, c masters.Config) { test(t, Start(t, c)[0]) })
}

// Need skips the test unless this machine can run masters of a kind.
func Need(t testing.TB, kind masters.Kind) {
	t.Helper()
	if kind == masters.Process {
		testenv.RedisServer(t)
	}
	if _, err := kind.Available(t.Context()); err != nil {
		testenv.Missing(t, err.Error())
	}
}

// NeedClock skips the test unless this machine can run masters of a kind, and change their clocks.
func NeedClock(t testing.TB, kind masters.Kind) {
	t.Helper()
	Need(t, kind)
	if kind != embedded.Kind {
		testenv.Compiler(t)
	}
}

// ProcessOrEmbedded returns the kind for a test that also works without redis-server. A skipped subtest shows that it ran on stand-ins.
func ProcessOrEmbedded(t testing.TB) masters.Kind {
	t.Helper()
	if _, err := masters.Process.Available(t.Context()); err == nil {
		return masters.Process
	}
	if test, ok := t.(*testing.T); ok {
		test.Run("on redis-server", func(t *testing.T) { Need(t, masters.Process) })
	} else {
		Need(t, masters.Process) // a benchmark of stand-ins would mislead
	}
	return embedded.Kind
}

// Start starts masters that end with the test.
func Start(t testing.TB, c masters.Config) []*masters.Master {
	t.Helper()
	testenv.LeavesNoGoroutine(t)
	all, err := masters.Start(testenv.Bounded(t), c)
	testenv.NoError(t, err)
	for _, m := range all {
		t.Cleanup(func() { testenv.NoError(t, m.Close()) })
	}
	return all
}

// NewPool returns a pool that is closed at the end of the test.
func NewPool(t testing.TB, kind masters.Kind) *masters.Pool {
	t.Helper()
	testenv.LeavesNoGoroutine(t)
	p := masters.NewPool(kind, t.TempDir())
	t.Cleanup(func() { testenv.NoError(t, p.Close()) })
	return p
}

// Do sends one command and returns the reply as text, with a space between the elements of an array.
func Do(t testing.TB, client *redis.Client, command ...any) string {
	t.Helper()
	reply, err := client.Do(testenv.Bounded(t), command...).Result()
	testenv.NoError(t, err)
	if array, ok := reply.([]any); ok {
		return strings.TrimSuffix(fmt.Sprintln(array...), "\n")
	}
	return fmt.Sprint(reply)
}

// Password is that of the masters of StartExisting.
const Password = "s3cret"

// StartExisting starts five masters as another user would run them, with a password and a database, and returns their URLs.
func StartExisting(t testing.TB) (urls []string) {
	t.Helper()
	Need(t, masters.Process)
	for _, m := range Start(t, masters.Config{Kind: masters.Process, N: 5, Dir: t.TempDir()}) {
		Do(t, m.Client(), "CONFIG", "SET", "requirepass", Password)
		urls = append(urls, "redis://:"+Password+"@"+m.Addr()+"/3")
	}
	return urls
}

// Encode returns a command as Redis reads it from a connection.
func Encode(command ...string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "*%d\r\n", len(command))
	for _, word := range command {
		fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(word), word)
	}
	return b.String()
}
