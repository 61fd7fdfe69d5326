// Package masterstest provides Redis masters for tests. It is an implementation detail of the chaos
// harness.
//
// [Take] borrows masters from a pool, which is much cheaper than [Start].
package masterstest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/servers/child"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// Need skips the test unless this machine can run masters of the given kind.
func Need(t testing.TB, kind masters.Kind) {
	t.Helper()
	if kind == masters.Process {
		testenv.RedisServer(t)
	}
	if _, err := kind.Available(t.Context()); err != nil {
		testenv.Missing(t, err.Error())
	}
}

// NeedClock is like [Need] but also requires that the masters' clocks can be stepped. It finds out
// by trying, once per kind.
func NeedClock(t testing.TB, kind masters.Kind) {
	t.Helper()
	Need(t, kind)
	trial, _ := clockTrials.LoadOrStore(kind, sync.OnceValue(func() error {
		return tryMaster(kind, func(ctx context.Context, m *masters.Master) error {
			_, err := m.StepClock(ctx, time.Hour)
			return err
		})
	}))
	if err := trial.(func() error)(); err != nil {
		testenv.Missing(t, masters.Reason(err))
	}
}

var clockTrials sync.Map // maps a Kind to a memoized func() error

// tryMaster calls try with a temporary master.
func tryMaster(kind masters.Kind, try func(context.Context, *masters.Master) error) error {
	dir, err := child.TempDir()
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	all, err := masters.Start(ctx, masters.Config{Kind: kind, N: 1, Dir: dir})
	if err != nil {
		return err
	}
	return errors.Join(try(ctx, all[0]), all[0].Close())
}

// Start starts new masters and closes them when the test finishes. It also checks the test for
// goroutine leaks.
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

// NewPool returns a pool that is closed when the test finishes.
func NewPool(t testing.TB, kind masters.Kind) *masters.Pool {
	t.Helper()
	testenv.LeavesNoGoroutine(t)
	p := masters.NewPool(kind, t.TempDir())
	t.Cleanup(func() { testenv.NoError(t, p.Close()) })
	return p
}

// URLs returns the URL of each master. user may be "", "name" or "name:password".
func URLs(all []*masters.Master, user string) (urls []string) {
	if user != "" {
		user += "@"
	}
	for _, m := range all {
		urls = append(urls, "redis://"+user+m.Addr())
	}
	return urls
}

// Words splits command on white space.
func Words(command string) (words []any) {
	for word := range strings.FieldsSeq(command) {
		words = append(words, word)
	}
	return words
}

// Do sends a command and returns the reply as text. Array elements are separated by spaces.
//
// Only [testenv.Bounded] limits the wait, and not the client's read timeout, which a bulk write can exceed on a busy
// machine. So a fixture should write with Do, and with a script if it has many keys.
func Do(t testing.TB, client *redis.Client, command ...any) string {
	t.Helper()
	const noTimeout = 0
	reply, err := client.WithTimeout(noTimeout).Do(testenv.Bounded(t), command...).Result()
	testenv.NoError(t, err)
	if array, ok := reply.([]any); ok {
		return strings.TrimSuffix(fmt.Sprintln(array...), "\n")
	}
	return fmt.Sprint(reply)
}

// RestartInEmptyFolder restarts a redis-server without its append-only file, like a container that has no
// volume. The master is killed when the test finishes, so that no other test takes it from the pool.
func RestartInEmptyFolder(t testing.TB, m *masters.Master) {
	t.Helper()
	settings, err := m.Client().ConfigGet(testenv.Bounded(t), "dir").Result()
	testenv.NoError(t, err)
	testenv.NoError(t, m.Kill(testenv.Bounded(t)))
	for _, name := range []string{"appendonlydir", "appendonly.aof"} { // of Redis 7, and of 6.2
		testenv.NoError(t, os.RemoveAll(filepath.Join(settings["dir"], name)))
	}
	testenv.NoError(t, m.Restart(testenv.Bounded(t)))
	t.Cleanup(func() { testenv.NoError(t, m.Kill(context.Background())) })
}

// Password is the password of the masters started by [StartExisting].
const Password = "s3cret"

// DocumentedACL is the ACL rules of the user "locks" in docs/operate/masters.md. A test of package docs keeps them
// equal, so that a change of that page does not make go test repeat the lock's and the command's tests.
const DocumentedACL = "resetchannels on >PASSWORD ~* &quorumlock:* " +
	"+eval +evalsha +get +mget +set +del +pexpire +pttl +time +subscribe +publish +ping +info +config|get"

// RequireLogin sets a password for user and grants it all permissions on each master.
func RequireLogin(t testing.TB, all []*masters.Master, user, password string) {
	t.Helper()
	for _, m := range all {
		testenv.NoError(t, m.RequireLogin(testenv.Bounded(t), user, password))
	}
}

// StartExisting is like [StartExistingOf] but always uses redis-server.
func StartExisting(t testing.TB, n int) (urls []string) {
	t.Helper()
	return StartExistingOf(t, masters.Process, n)
}

// StartExistingOf starts n masters that mimic an externally managed deployment, with a password and
// a non-default database, and returns their URLs.
func StartExistingOf(t testing.TB, kind masters.Kind, n int) (urls []string) {
	t.Helper()
	Need(t, kind)
	all := Start(t, masters.Config{Kind: kind, N: n, Dir: t.TempDir()})
	RequireLogin(t, all, "default", Password)
	for _, m := range all {
		urls = append(urls, "redis://:"+Password+"@"+m.Addr()+"/3")
	}
	return urls
}

// Encode returns command in the Redis wire format.
func Encode(command ...string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "*%d\r\n", len(command))
	for _, word := range command {
		fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(word), word)
	}
	return b.String()
}
