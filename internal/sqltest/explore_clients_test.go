package sqltest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"testing"

	"github.com/alicebob/miniredis/v2"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/redis/go-redis/v9"
	gormpostgres "gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// This file shows how to give other clients to redlocktest.Explore. Each test explores a read-modify-write with and without the guard.

// A pgxSteps makes each query of native pgx a step, including BEGIN and COMMIT.
type pgxSteps struct{ *redlocktest.Process }

func (p pgxSteps) TraceQueryStart(ctx context.Context, _ *pgx.Conn, q pgx.TraceQueryStartData) context.Context {
	return p.BeforeStep(ctx, q.SQL)
}
func (pgxSteps) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func TestExploreWorksWithNativePgx(t *testing.T) {
	dsn := postgresDSN(t)
	for read, story := range map[string]string{
		`UPDATE stock SET token = $1 WHERE id = 1 AND token <= $1 RETURNING n`: "",
		`SELECT n FROM stock WHERE id = 1 AND token <= $1`:                     "B SELECT n FROM stock",
	} {
		s := stockScenario(t, "pgx", dsn)
		s.A = func(ctx context.Context, p *redlocktest.Process) error {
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
		wantVerdict(t, s, story)
	}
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

func TestExploreWorksWithGoRedis(t *testing.T) {
	addr := miniredis.RunT(t).Addr()
	admin := redis.NewClient(&redis.Options{Addr: addr, ReadTimeout: -1})
	defer admin.Close()
	for guardRead, story := range map[bool]string{true: "", false: "B hget stock value"} {
		wantVerdict(t, redlocktest.Scenario{
			Reset: func() error { return admin.HSet(t.Context(), "stock", "value", 100, "mark", 1).Err() },
			State: func() (any, error) { return admin.HGet(t.Context(), "stock", "value").Int() },
			A: func(ctx context.Context, p *redlocktest.Process) error {
				client := redis.NewClient(&redis.Options{Addr: addr, ReadTimeout: -1})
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
			},
		}, story)
	}
}

func TestExploreWorksWithGORM(t *testing.T) {
	dsn := postgresDSN(t)
	for guarded, story := range map[bool]string{true: "", false: `A UPDATE "stock" SET "n"=`} {
		s := stockScenario(t, "pgx", dsn)
		s.A = func(ctx context.Context, p *redlocktest.Process) error {
			db, err := gorm.Open(gormpostgres.New(gormpostgres.Config{Conn: p.OpenDB("pgx", dsn)}), &gorm.Config{Logger: logger.Discard})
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
		wantVerdict(t, s, story)
	}
}
