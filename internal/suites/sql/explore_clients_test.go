package sql_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/alicebob/miniredis/v2"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	gormpostgres "gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"github.com/quorumlock/quorumlock/internal/testing/verdict"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// This file shows how to give other clients to redlocktest.Explore. Each test explores a
// read-modify-write with and without the guard. Explore runs the code in two processes, A and B, and
// its report lists their steps, such as "B SELECT n FROM stock". A step is a request at which Explore can
// inject a fault. The scenarios set only A, so B runs the same code. Without the guard, an update is lost,
// and wantReport matches a step in the report, which proves that Explore saw that client's requests.

// A pgxSteps makes each request of native pgx a step: Exec, Query and QueryRow, including BEGIN and
// COMMIT, SendBatch and CopyFrom. No tracer sees the requests of Conn.PgConn; wrap them in Process.Step.
type pgxSteps struct{ *redlocktest.Process }

func (p pgxSteps) TraceQueryStart(ctx context.Context, _ *pgx.Conn, q pgx.TraceQueryStartData) context.Context {
	if len(q.Args) == 0 {
		return p.BeforeStep(ctx, q.SQL)
	}
	return p.BeforeStep(ctx, fmt.Sprint(q.SQL, " ", q.Args))
}

func (p pgxSteps) TraceBatchStart(ctx context.Context, _ *pgx.Conn, b pgx.TraceBatchStartData) context.Context {
	var statements []string
	for _, q := range b.Batch.QueuedQueries {
		statements = append(statements, q.SQL)
	}
	return p.BeforeStep(ctx, strings.Join(statements, ";\n"))
}

func (p pgxSteps) TraceCopyFromStart(ctx context.Context, _ *pgx.Conn, c pgx.TraceCopyFromStartData) context.Context {
	return p.BeforeStep(ctx, "COPY "+c.TableName.Sanitize())
}

// pgx uses a Start method only if the tracer also has these.
func (pgxSteps) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData)       {}
func (pgxSteps) TraceBatchQuery(context.Context, *pgx.Conn, pgx.TraceBatchQueryData)   {}
func (pgxSteps) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData)       {}
func (pgxSteps) TraceCopyFromEnd(context.Context, *pgx.Conn, pgx.TraceCopyFromEndData) {}

func TestExploreWorksWithNativePgx(t *testing.T) {
	dsn := postgresDSN(t)
	tests := map[string]struct{ read, wantReport string }{
		"the read stores the token": {
			read:       `UPDATE stock SET token = $1 WHERE id = 1 AND token <= $1 RETURNING n`,
			wantReport: noFailure,
		},
		"the read only compares the token": {
			read:       `SELECT n FROM stock WHERE id = 1 AND token <= $1`,
			wantReport: "B SELECT n FROM stock",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			s := stockScenario(t, "pgx", dsn)
			s.A = func(ctx context.Context, p *redlocktest.Process) error {
				return incrementWithPgx(ctx, p, dsn, test.read)
			}

			assertVerdict(t, s, test.wantReport)
		})
	}
}

// incrementWithPgx adds 1 to the stock under the lock. The statement read takes the token, and returns the stock.
func incrementWithPgx(ctx context.Context, p *redlocktest.Process, dsn, read string) error {
	config, err := pgxpool.ParseConfig(dsn)
	if err != nil {
		return err
	}
	config.ConnConfig.Tracer = pgxSteps{p}
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return err
	}
	defer pool.Close()

	return p.Client.Do(ctx, "stock", func(ctx context.Context, l *redlock.Lock) error {
		return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
			var n int
			if err := tx.QueryRow(ctx, read, l.Token()).Scan(&n); err != nil {
				return err
			}
			_, err := tx.Exec(ctx, `UPDATE stock SET n = $1 WHERE id = 1`, n+1)
			return err
		})
	})
}

// The code has no guard, so both processes can find the table empty and insert a row. Explore must fail,
// and either list the write as a step or report that it happened outside any step.
func TestExploreSeesEveryKindOfPgxWrite(t *testing.T) {
	dsn := postgresDSN(t)
	const insert = `INSERT INTO line VALUES (1)`
	tests := map[string]struct {
		write      pgxWrite
		wantReport string
	}{
		"QueryRow": {
			write: func(ctx context.Context, c *pgx.Conn) error {
				return c.QueryRow(ctx, insert+" RETURNING n").Scan(nil)
			},
			wantReport: "A INSERT INTO line",
		},
		"SendBatch": {
			write: func(ctx context.Context, c *pgx.Conn) error {
				var batch pgx.Batch
				batch.Queue("SELECT 1")
				batch.Queue(insert)
				return c.SendBatch(ctx, &batch).Close()
			},
			wantReport: "A SELECT 1; INSERT INTO line",
		},
		"CopyFrom": {
			write: func(ctx context.Context, c *pgx.Conn) error {
				_, err := c.CopyFrom(ctx, pgx.Identifier{"line"}, []string{"n"}, pgx.CopyFromRows([][]any{{1}}))
				return err
			},
			wantReport: `A COPY "line"`,
		},
		"PgConn, which bypasses the tracer": {
			write: func(ctx context.Context, c *pgx.Conn) error {
				return c.PgConn().Exec(ctx, insert).Close()
			},
			wantReport: `changes the state outside any step, after SELECT count`,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			s := lineScenario(t, dsn)
			s.A = func(ctx context.Context, p *redlocktest.Process) error {
				return insertFirstLineWithPgx(ctx, p, dsn, test.write)
			}

			r := verdict.Of(t, func(t testing.TB) { redlocktest.Explore(t, s) })

			assert.NotEmpty(t, r.Errors+r.Fatal, "want a failure, got:\n%v", r)
			assert.Contains(t, r.String(), test.wantReport)
		})
	}
}

// A pgxWrite inserts one row into the table "line".
type pgxWrite func(context.Context, *pgx.Conn) error

// insertFirstLineWithPgx calls write under the lock if the table is empty. sql.Conn.Raw needs the driver's
// own connection, so it gives package sql a tracer in place of Process.OpenDB.
func insertFirstLineWithPgx(ctx context.Context, p *redlocktest.Process, dsn string, write pgxWrite) error {
	config, err := pgx.ParseConfig(dsn)
	if err != nil {
		return err
	}
	config.Tracer = pgxSteps{p}
	db := stdlib.OpenDB(*config)
	defer db.Close()
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()

	return p.Client.Do(ctx, "line", func(ctx context.Context, _ *redlock.Lock) error {
		var lines int
		err := conn.QueryRowContext(ctx, `SELECT count(*) FROM line`).Scan(&lines)
		if err != nil || lines > 0 {
			return err
		}
		return conn.Raw(func(c any) error { return write(ctx, c.(*stdlib.Conn).Conn()) })
	})
}

// A redisSteps makes each command and each pipeline of go-redis a step.
type redisSteps struct{ *redlocktest.Process }

func (redisSteps) DialHook(next redis.DialHook) redis.DialHook { return next }

func (p redisSteps) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		return p.Step(ctx, cmd.String(), func(ctx context.Context) error { return next(ctx, cmd) })
	}
}

func (p redisSteps) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		return p.Step(ctx, fmt.Sprint(cmds), func(ctx context.Context) error { return next(ctx, cmds) })
	}
}

// noRedisTimeout turns off a timeout in redis.Options.
const noRedisTimeout = -1

func TestExploreWorksWithGoRedis(t *testing.T) {
	addr := miniredis.RunT(t).Addr()
	admin := redis.NewClient(&redis.Options{Addr: addr, ReadTimeout: noRedisTimeout})
	defer admin.Close()

	tests := map[string]struct {
		guardRead  bool
		wantReport string
	}{
		"guarded read":   {guardRead: true, wantReport: noFailure},
		"unguarded read": {wantReport: "B hget stock value"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			s := redlocktest.Scenario{
				// The guard keeps the data in the field "value", and the latest token in "mark".
				Reset: func() error { return admin.HSet(t.Context(), "stock", "value", initialStock, "mark", 1).Err() },
				State: func() (any, error) { return admin.HGet(t.Context(), "stock", "value").Int() },
				A: func(ctx context.Context, p *redlocktest.Process) error {
					return incrementWithGoRedis(ctx, p, addr, test.guardRead)
				},
			}

			assertVerdict(t, s, test.wantReport)
		})
	}
}

// incrementWithGoRedis adds 1 to the stock under the lock. Its write is always guarded, but a stale holder's
// write is refused in time only if the next holder's read has stored its token.
func incrementWithGoRedis(ctx context.Context, p *redlocktest.Process, addr string, guardRead bool) error {
	client := redis.NewClient(&redis.Options{Addr: addr, ReadTimeout: noRedisTimeout})
	client.AddHook(redisSteps{p})
	context.AfterFunc(ctx, func() { client.Close() }) // a late command needs the client after the call

	stock := fence.NewRedis(client, "stock")
	return p.Client.Do(ctx, "stock", func(ctx context.Context, l *redlock.Lock) (err error) {
		var value string
		if guardRead {
			value, _, err = stock.Get(ctx, l.Token())
		} else {
			value, err = client.HGet(ctx, "stock", "value").Result()
		}
		n, notNumber := strconv.Atoi(value)
		if err := errors.Join(err, notNumber); err != nil {
			return err
		}
		return stock.Set(ctx, l.Token(), strconv.Itoa(n+1))
	})
}

func TestExploreWorksWithGORM(t *testing.T) {
	dsn := postgresDSN(t)
	tests := map[string]struct {
		guarded    bool
		wantReport string
	}{
		"guarded":   {guarded: true, wantReport: noFailure},
		"unguarded": {wantReport: `A UPDATE "stock" SET "n"=`},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			s := stockScenario(t, "pgx", dsn)
			s.A = func(ctx context.Context, p *redlocktest.Process) error {
				return incrementWithGORM(ctx, p, dsn, test.guarded)
			}

			assertVerdict(t, s, test.wantReport)
		})
	}
}

// incrementWithGORM adds 1 to the stock under the lock. GORM needs no hook, because it runs on Process.OpenDB.
func incrementWithGORM(ctx context.Context, p *redlocktest.Process, dsn string, guarded bool) error {
	dialector := gormpostgres.New(gormpostgres.Config{Conn: p.OpenDB("pgx", dsn)})
	db, err := gorm.Open(dialector, &gorm.Config{Logger: logger.Discard})
	if err != nil {
		return err
	}

	return p.Client.Do(ctx, "stock", func(ctx context.Context, l *redlock.Lock) error {
		return db.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
			if guarded {
				fenced := tx.Table("stock").Where("id = 1 AND token <= ?", l.Token()).Update("token", l.Token())
				if fenced.RowsAffected == 0 {
					return cmp.Or(fenced.Error, fence.ErrStale)
				}
			}
			var row struct{ N int }
			if err := tx.Table("stock").Where("id = 1").Take(&row).Error; err != nil {
				return err
			}
			return tx.Table("stock").Where("id = 1").Update("n", row.N+1).Error
		})
	})
}
