//go:build unix

package stored

import (
	"cmp"
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/jobhold"
	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

var keyChecks = map[string]func(k keys){
	"8cc925a9-plain-value.txt": func(k keys) {
		k.assertHeld("held", holder{token: storedToken})
		k.assertNextToken("counted", storedToken+1)
	},
	// A lock that was strict has no counter of its own. It continues above the floor and its shared counter.
	"05bbf923-marker.txt": func(k keys) {
		k.assertNextToken("job", storedToken+1)
		k.assertNextToken("job", storedToken+2)
	},
	"1e6d68bc-shared-counter.txt": func(k keys) {
		k.assertNextToken("job", storedToken+1)
		k.assertNextToken("job", storedToken+2)
	},
	"1e6d68bc-shared-counter-and-floor.txt": func(k keys) {
		k.assertNextToken("job", 8_100_000_000_000_001)
		k.assertNextToken("strict", storedToken+1)
	},
	"078bbb8b-owner.txt": func(k keys) {
		k.assertHeld("job", holder{owner: "billing", token: storedToken})
		k.assertNextToken("counted", storedToken+1)
	},
	"078bbb8b-wait-list.txt": func(k keys) {
		assert.Equal(k, []string{firstWaiter}, k.wokenByRelease())
		assert.Equal(k, redlock.StateFree, k.status("job").State)
	},
	"7380890b-minimum-hold.txt": func(k keys) {
		k.assertHeld("job", holder{owner: "billing", token: storedToken, finished: true})
		require.NoError(k, k.locks.Revoke(k.ctx, k.status("job").Holders))
		k.assertNextToken("job", storedToken+1)
	},
	"e87c9f50-failed-job.txt": func(k keys) {
		k.assertHeld("job", holder{owner: "billing", token: storedToken, finished: true, failed: true})
		require.NoError(k, k.locks.Revoke(k.ctx, k.status("job").Holders))
		k.assertNextToken("job", storedToken+1)
	},
	"6ae4044d-reservation.txt": func(k keys) {
		assert.Equal(k, redlock.StateReserved, k.status("job").State)
		k.assertRefused("job")
	},
	"6ae4044d-reserving-tickets.txt": func(k keys) {
		assert.Equal(k, []string{firstWaiter}, k.wokenByRelease())
		assert.Equal(k, redlock.StateReserved, k.status("job").State)
	},
	"bd310fe8-slots.txt": func(k keys) {
		k.assertHeld("job",
			holder{owner: "billing", token: storedToken},
			holder{owner: "shipping", token: storedToken + 1, slot: 1})
		k.assertRefused("job", redlock.WithSlots(2))
		k.assertNextToken("job", 8_100_000_000_000_001, redlock.WithSlots(3))
	},
	"bd310fe8-readers.txt": checkReaders,
	"bd310fe8-readers-tickets.txt": func(k keys) {
		assert.Equal(k, []string{firstWaiter, secondWaiter}, k.wokenByRelease())
	},
	"efecc544-marked-readers.txt": checkReaders,
	"0ced6b25-stamp.txt": func(k keys) {
		// The stamp says that one master is a quorum for this holder.
		for _, m := range k.all[1:] {
			masterstest.Do(k, m.Client(), "DEL", "job")
		}
		status := k.status("job")
		assert.Equal(k, redlock.StateHeld, status.State, "%v", status)
	},
	"98be830a-revoked.txt": func(k keys) {
		k.assertHeld("job", holder{owner: "billing", token: storedToken, revoked: true})
	},
	"a81f8032-noted-token.txt": func(k keys) {
		k.assertHeld("job", holder{owner: "billing", token: storedToken})
	},
	"5748f164-turn.txt": func(k keys) {
		k.assertHeld("report:turn", holder{owner: "billing", token: storedToken})
	},
	"87d74040-period-mark.txt":  checkPeriodMark,
	"d76aa88d-last-run.txt":     checkLastRun,
	"7125d012-retry.txt":        checkRetry,
	"e4aef7ed-guarded-hash.txt": checkGuardedHash,
	"03cc5b51-guarded-hash-with-holder.txt": func(k keys) {
		resource := fence.NewRedis(k.all[0].Client(), "resource")
		require.ErrorIs(k, resource.Set(as(k.ctx, otherHolder), storedToken, "stale"), fence.ErrStale)
		checkGuardedHash(k)
	},
}

// Every takes its period from the masters' clocks, so only masters in memory can show that it uses the
// fixture's name.
func checkPeriodMark(k keys) {
	const mark = "report@2223-07-06T14:00:00Z"
	k.assertHeld(mark, holder{owner: "billing", token: storedToken, finished: true})

	locks := redlocktest.New(k, redlock.WithClock(clock.NewVirtual(time.UnixMicro(storedToken))))
	go locks.Every(k.ctx, "report", time.Hour, 0, func(context.Context, time.Time) error { return nil })
	require.Eventually(k, func() bool { return locks.Held(mark) }, time.Minute, time.Millisecond)
}

// The command reads each field of the record, and the job's next instance finds the run abandoned.
func checkLastRun(k keys) {
	stored := k.all[0].Client().Get(k.ctx, "report@last-run").Val()
	assert.JSONEq(k, stored, keyspace.LastRun([]string{stored}).Request("report", time.Hour).Value)
	assert.True(k, keyspace.IsSkipped(k.all[0].Client().Get(k.ctx, "report@2223-07-05T14:00:00Z").Val()))

	ctx, shutDown := context.WithCancel(k.ctx)
	defer shutDown()
	var reported error
	trace := &redlock.Trace{Job: func(_ string, _ time.Time, _ time.Duration, err error) {
		reported = cmp.Or(reported, err)
		shutDown()
	}}
	err := k.locks.Every(ctx, "report", time.Hour, 0, func(context.Context, time.Time) error { return nil }, redlock.WithTrace(trace))
	require.ErrorIs(k, err, context.Canceled)
	require.ErrorIs(k, reported, redlock.ErrExpired)
	assert.ErrorContains(k, reported, "billing has recorded no result")
}

// The fixture's times lie ahead of the masters' clocks, so only masters in memory could run the retry.
func checkRetry(k keys) {
	get := func(key string) string { return k.all[0].Client().Get(k.ctx, key).Val() }
	for _, job := range []string{"report", "deployed"} {
		stored := get(keyspace.RecordKey(job))
		assert.JSONEq(k, stored, keyspace.ParseRun(stored).Request(job, time.Hour).Value)
	}
	failed := keyspace.ParseRun(get("report@last-run"))
	assert.Equal(k, []any{1, 3, 35 * time.Second}, []any{failed.Retry, failed.Retries, failed.RetryAt.Sub(failed.Due)})
	assert.False(k, keyspace.ParseRun(get("deployed@last-run")).HasRun())
	assert.Equal(k, "billing", keyspace.RunnerWithRetries(get("report@2223-07-06T14:00:00Z")))
}

func checkGuardedHash(k keys) {
	resource := fence.NewRedis(k.all[0].Client(), "resource")
	require.ErrorIs(k, resource.Set(k.ctx, storedToken-1, "stale"), fence.ErrStale)

	value, _, err := resource.Get(as(k.ctx, storedHolder), storedToken)
	require.NoError(k, err)
	assert.Equal(k, "stored", value)
	assert.NoError(k, resource.Set(k.ctx, storedToken+1, "new"))
}

func checkReaders(k keys) {
	k.assertHeld("job", holder{owner: "billing", token: storedToken, reads: true})
	k.assertNextToken("job", storedToken, redlock.WithShared())
	k.assertRefused("job") // the stored reader is still there
}

func TestClientOpensStoredKeys(t *testing.T) {
	onEachFixture(t, "masters", keyChecks, func(t *testing.T, path string, check func(keys)) {
		k := keys{T: t, ctx: testenv.Bounded(t), all: takeMasters(t)}
		k.load(path)

		// Each call needs all masters, so that none is still busy when the next step begins.
		var err error
		k.locks, err = redlock.Connect(k.ctx, masterstest.URLs(k.all, ""), redlock.WithQuorum(len(k.all)),
			redlock.WithTTL(time.Hour), redlock.WithMasterTimeout(time.Minute))
		require.NoError(t, err)
		defer k.locks.Close()

		check(k)
	})
}

// keys is a test together with a client, whose masters all have the keys of one fixture.
type keys struct {
	*testing.T
	ctx   context.Context
	all   []*masters.Master
	locks *redlock.Client
}

// load runs the commands of a fixture on each master.
func (k keys) load(path string) {
	for line := range strings.Lines(readFile(k.T, path)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		var command []any
		for word := range strings.FieldsSeq(line) {
			word, err := strconv.Unquote(`"` + word + `"`)
			require.NoError(k, err)
			command = append(command, word)
		}
		for _, m := range k.all {
			masterstest.Do(k, m.Client(), command...)
		}
	}
}

func (k keys) status(name string) redlock.Status {
	k.Helper()
	status, err := k.locks.Status(k.ctx, name)
	require.NoError(k, err)
	return status
}

// A holder has the fields of a redlock.Holder that a fixture determines.
type holder struct {
	owner                            string
	token                            redlock.Token
	slot                             int
	reads, finished, failed, revoked bool
}

// assertHeld checks that the client recognizes the holders as those of this library, and respects them.
func (k keys) assertHeld(name string, want ...holder) {
	k.Helper()
	var got []holder
	for _, h := range k.status(name).Holders {
		assert.True(k, h.Revocable(), "%v must be revocable", h)
		got = append(got, holder{
			h.Owner, h.Token, h.Slot, h.Kind == redlock.HolderReader, h.Finished, jobhold.IsMarked(h), h.Revoked,
		})
	}
	assert.Equal(k, want, got)
	k.assertRefused(name)
}

func (k keys) assertRefused(name string, opts ...redlock.Option) {
	k.Helper()
	_, err := k.locks.TryAcquire(k.ctx, name, opts...)
	assert.ErrorIs(k, err, redlock.ErrHeld)
}

// assertNextToken acquires and releases a lock, and checks its token.
func (k keys) assertNextToken(name string, want redlock.Token, opts ...redlock.Option) {
	k.Helper()
	l, err := k.locks.TryAcquire(k.ctx, name, opts...)
	require.NoError(k, err)
	assert.Equal(k, want, l.Token(), "token of %q", name)
	require.NoError(k, l.Release(k.ctx))
}

// These are the channels in the two tickets of each stored wait list.
const (
	firstWaiter  = "quorumlock:3f9a1c2b3f9a1c2b"
	secondWaiter = "quorumlock:ac78d7a46d6cb872"
)

// wokenByRelease subscribes in place of the waiters for the lock "job", acquires and releases that
// lock, and returns the channels on which the first master has woken a waiter.
func (k keys) wokenByRelease() (channels []string) {
	k.Helper()
	var subscriptions []*redis.PubSub
	for _, m := range k.all {
		s := m.Client().Subscribe(k.ctx, firstWaiter, secondWaiter)
		defer s.Close()
		_, err := s.Receive(k.ctx) // the confirmation
		require.NoError(k, err)
		subscriptions = append(subscriptions, s)
	}
	require.Equal(k, 2, k.status("job").Waiters)

	l, err := k.locks.TryAcquire(k.ctx, "job")
	require.NoError(k, err)
	require.NoError(k, l.Release(k.ctx))

	masterstest.Do(k, k.all[0].Client(), "PUBLISH", firstWaiter, "end")
	for {
		message, err := subscriptions[0].ReceiveMessage(k.ctx)
		require.NoError(k, err)
		switch message.Payload {
		case "job":
			channels = append(channels, message.Channel)
		case "end":
			return channels
		}
	}
}
