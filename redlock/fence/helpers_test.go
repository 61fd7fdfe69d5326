package fence_test

import (
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strconv"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/postgres"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

func TestMain(m *testing.M) { os.Exit(runTests(m)) }

func runTests(m *testing.M) int {
	flag.Parse()
	defer stopPostgres()
	if _, err := postgres.Programs(); err != nil && os.Getenv(testenv.RequireVar) != "1" {
		// An example cannot say by itself that it has nothing to run on.
		fmt.Fprintf(os.Stderr, "NOT TESTED: ExampleSQL: %v (%s=1 makes this a failure)\n", err, testenv.RequireVar)
		skip := "^ExampleSQL"
		if asked := flag.Lookup("test.skip").Value.String(); asked != "" {
			skip = asked + "|" + skip
		}
		flag.Set("test.skip", skip)
	}
	return masterstest.Main(m)
}

// startRedis returns the address of a redis-server or, where there is none, of an embedded master.
func startRedis(t testing.TB) (addr string) {
	t.Helper()
	return masterstest.Take(t, masterstest.ProcessOrEmbedded(t), 1, masters.NoPersistence)[0].Addr()
}

// connect returns a go-redis client of default options.
func connect(t testing.TB, addr string) *redis.Client {
	t.Helper()
	client := redis.NewClient(&redis.Options{Addr: addr})
	t.Cleanup(func() { must(t, client.Close()) })
	return client
}

var (
	must    = testenv.NoError
	mustBe  = testenv.ErrorIs
	bounded = testenv.Bounded
)

// requireStale ends the test unless err is a refusal with these tokens.
func requireStale(t testing.TB, err error, want fence.StaleError) {
	t.Helper()
	mustBe(t, err, fence.ErrStale)
	if stale, ok := errors.AsType[*fence.StaleError](err); !ok || *stale != want {
		t.Fatalf("got error %v, want %v", err, &want)
	}
}

// parseNumber returns the number in a text, 0 for an empty one.
func parseNumber(t testing.TB, text string) int {
	t.Helper()
	if text == "" {
		return 0
	}
	n, err := strconv.Atoi(text)
	must(t, err)
	return n
}

// failures has errors that a guard must pass on, even though other code often ignores or retries them.
var failures = []error{
	errFailure, context.Canceled, context.DeadlineExceeded, io.ErrUnexpectedEOF, fmt.Errorf("truncated: %w", io.EOF), io.ErrClosedPipe,
	os.ErrNotExist, os.ErrClosed, os.ErrDeadlineExceeded, syscall.EPIPE, sql.ErrNoRows, sql.ErrTxDone, stateError("40001"),
}
