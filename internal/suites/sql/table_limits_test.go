package sql_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// These tests cover what the guard sets for its own transaction on PostgreSQL, with lib/pq and both forms of pgx.

func TestGuardedTransactionsSetTheirLimitsOnPostgreSQL(t *testing.T) {
	t.Parallel()
	s := setup{driver: "postgres", dsn: postgresOnTCP(t)}
	for name, test := range map[string]func(postgresClient){
		"choose the TCP settings by their length": testChoosesTCPSettingsByLength,
		"weaken no TCP setting of the user's":     testWeakensNoTCPSetting,
		"follow the limit of a job":               testFollowsTheLimitOfAJob,
		"refuse the write of a reader":            testRefusesTheWriteOfAReader,
	} {
		for _, via := range []string{"postgres", "pgx", nativePgx} {
			t.Run(name+"/"+via, func(t *testing.T) {
				d := openTokenTable(t, s, fence.PostgresTable("lock_tokens"))
				test(postgresClient{tokenTable: d, via: via}.reconnect(""))
			})
		}
	}
}

// lax has keepalives that end a lost connection after two hours, whatever the machine's defaults are.
const lax = "tcp_keepalives_idle=7200 tcp_keepalives_interval=75 tcp_keepalives_count=9 "

// tcpSettings returns the user timeout, the three keepalive settings and the interval of the connection check, in
// a transaction that can commit within left. 0 means without a bound.
func (c postgresClient) tcpSettings(left time.Duration) (shown string) {
	c.Helper()
	ctx, _ := c.takeOver(context.Background(), "outer")
	if left > 0 {
		ctx = movingDeadline{ctx, left}
	}
	require.NoError(c, c.transact(ctx, func(_ context.Context, s session) error {
		return s.scan(`SELECT concat_ws(' ', round(current_setting('tcp_user_timeout')::int / 1000.0),
			current_setting('tcp_keepalives_idle'), current_setting('tcp_keepalives_interval'),
			current_setting('tcp_keepalives_count'), current_setting('client_connection_check_interval'))`, &shown)
	}))
	return shown
}

func testChoosesTCPSettingsByLength(c postgresClient) {
	skipUnlessLinux(c.T)
	c = c.reconnect(lax)

	assert.Equal(c, "0 15 5 3 5s", c.tcpSettings(0))
	assert.Equal(c, "121 7200 75 9 0", c.tcpSettings(2*time.Minute), "on the same connection")
	assert.Equal(c, "0 15 5 3 5s", c.tcpSettings(3*time.Minute))
}

func testWeakensNoTCPSetting(c postgresClient) {
	skipUnlessLinux(c.T)
	strictKeepalives := c.reconnect("tcp_keepalives_idle=20 tcp_keepalives_interval=1 tcp_keepalives_count=2 client_connection_check_interval=1s")
	assert.Equal(c, "11 20 1 2 1s", strictKeepalives.tcpSettings(10*time.Second))
	assert.Equal(c, "0 20 1 2 1s", strictKeepalives.tcpSettings(30*time.Second), "the user timeout would override them")
	assert.Equal(c, "0 15 1 2 1s", strictKeepalives.tcpSettings(time.Hour))

	userTimeout := c.reconnect(lax + "tcp_user_timeout=20s")
	assert.Equal(c, "11 7200 75 9 0", userTimeout.tcpSettings(10*time.Second))
	assert.Equal(c, "20 7200 75 9 0", userTimeout.tcpSettings(30*time.Second))
	assert.Equal(c, "20 15 5 3 5s", userTimeout.tcpSettings(time.Hour))
}

func testFollowsTheLimitOfAJob(c postgresClient) {
	idleTimeout := func(ctx context.Context) (seconds float64) {
		assert.NoError(c, c.transact(ctx, func(_ context.Context, s session) error {
			return s.scan(`SELECT setting::int / 1000.0 FROM pg_settings WHERE name = 'idle_in_transaction_session_timeout'`, &seconds)
		}))
		return seconds
	}
	var afterRun context.Context
	running, stop := context.WithCancel(context.Background()) // a deadline would set a bound of its own
	defer stop()

	c.locks.Every(running, "job", time.Second, 0, func(ctx context.Context, _ time.Time) error {
		stop()
		afterRun = context.WithoutCancel(ctx)
		time.Sleep(100 * time.Millisecond)
		bound := idleTimeout(ctx)
		assert.Greater(c, bound, 61.0)
		assert.Less(c, bound, 360.95, "the TTL, the rest of the limit, and a second")
		assert.NoError(c, c.locks.Do(ctx, "job", func(ctx context.Context, _ *redlock.Lock) error {
			assert.Zero(c, idleTimeout(ctx), "with a handle that can extend the lock")
			return nil
		}, redlock.WithReentrant()))
		return nil
	}, redlock.WithTTL(time.Minute), redlock.WithAutoExtend(5*time.Minute), redlock.WithDrain(time.Hour))

	assert.Zero(c, idleTimeout(afterRun))
}

func testRefusesTheWriteOfAReader(c postgresClient) {
	shared := redlock.WithShared()
	reader, _ := c.takeOver(c.ctx, "outer", shared)
	writer, _ := c.takeOver(c.ctx, "writer")
	read := func(_ context.Context, s session) error {
		return s.scan(`SELECT total FROM invoice WHERE id = 1`, new(int))
	}
	for form, call := range map[string]func(func(context.Context, session) error) error{
		"Transact": func(work func(context.Context, session) error) error { return c.transact(reader, work) },
		"Do": func(work func(context.Context, session) error) error {
			return c.do(reader, []string{"own"}, work, shared)
		},
		"Do with two statements": func(work func(context.Context, session) error) error {
			return c.do(c.ctx, numberedNames(334), work, shared, redlock.WithMaxWait(time.Minute))
		},
	} {
		assert.NoError(c, call(read), form)

		err := call(addOne)

		assert.ErrorIs(c, err, redlock.ErrInvalid, form)
		assert.ErrorContains(c, err, "acquire the lock without WithShared", form)
		assert.NotErrorIs(c, err, fence.ErrMaybeCommitted, form)
	}
	assert.Equal(c, initialTotal, c.total())
	assert.NoError(c, c.do(reader, []string{"own"}, addOne), "a reader with a write lock")
	assert.NoError(c, c.do(writer, []string{"own"}, addOne, shared), "a writer with a read lock")
}

// The first holder's limit is an hour, and its machine is lost between two statements.
func TestNextHolderGetsTheRowOfALostMachineWithinTheServersKeepalives(t *testing.T) {
	t.Parallel()
	loseMachineInTransaction(t, "tcp_keepalives_idle=1 tcp_keepalives_interval=1 tcp_keepalives_count=1", redlock.WithAutoExtend(time.Hour))
}

// loseMachineInTransaction checks that the next holder commits after a holder with these settings and options is lost.
func loseMachineInTransaction(t *testing.T, settings string, opts ...redlock.Option) {
	skipUnlessLinux(t)
	d := openTokenTable(t, setup{driver: "postgres", dsn: postgresOnTCP(t)}, fence.PostgresTable("lock_tokens"))
	db, vanish := onLosableMachine(t, d.dsn+" "+settings)
	errLost := errors.New("the machine was lost")

	err := d.tokens.Do(context.Background(), d.locks.Client, db, []string{"a"}, func(context.Context, *sql.Tx) error {
		comeBack := vanish()
		defer comeBack()
		const laterToken = 8_000_000_000_000_000 // taking the lock over would make this process roll back
		assert.NoError(t, d.guardAndCommit(withLocks(d.ctx, laterToken, "a")))
		return errLost
	}, opts...)

	assert.ErrorIs(t, err, errLost)
}

// This takes 30 s.
func TestNextHolderGetsTheRowOfALostMachineThatHadNoLimit(t *testing.T) {
	t.Parallel()
	loseMachineInTransaction(t, lax, redlock.WithAutoExtend(redlock.NoLimit))
}
