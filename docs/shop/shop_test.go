package main

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// Explore runs the sales A and B under many schedules and faults. It fails the test unless the final stock is one
// that running them serially could produce.
func TestSellLosesNoUpdate(t *testing.T) {
	db, dsn := newDatabase(t)
	sell := func(n int) func(context.Context, *redlocktest.Process) error {
		return func(ctx context.Context, p *redlocktest.Process) error {
			return Shop{Locks: p.Client, DB: p.OpenDB("sqlite3", dsn)}.Sell(ctx, "mug", n)
		}
	}
	redlocktest.Explore(t, redlocktest.Scenario{
		A: sell(1), B: sell(2),
		Reset: func() error { _, err := db.Exec(`UPDATE item SET stock = 10`); return err },
		State: func() (stock any, err error) {
			err = db.QueryRow(`SELECT stock FROM item`).Scan(&stock)
			return stock, err
		},
	})
}

// sellWithoutGuard is like Sell but does not use the fencing token. It passes any test in which the
// lease does not expire at the wrong moment.
func (s Shop) sellWithoutGuard(ctx context.Context, item string, n int) error {
	return s.Locks.Do(ctx, "lock:item:"+item, func(ctx context.Context, _ *redlock.Lock) error {
		var stock int
		if err := s.DB.QueryRowContext(ctx, `SELECT stock FROM item WHERE name = $1`, item).Scan(&stock); err != nil {
			return err
		}
		_, err := s.DB.ExecContext(ctx, `UPDATE item SET stock = $1 WHERE name = $2`, stock-n, item)
		return err
	})
}

func TestSellWithoutGuardLosesAnUpdate(t *testing.T) {
	report := &expectedFailure{TB: t}

	redlocktest.Explore(report, twoSales(t, Shop.sellWithoutGuard))

	if !strings.Contains(report.message, "UPDATE item SET stock") {
		t.Fatalf("Explore found no lost update: %q", report.message)
	}
	t.Log(report.message)
}

func TestCheckoutSellsNothingTwice(t *testing.T) {
	redlocktest.Explore(t, twoSales(t, Shop.Checkout))
}

// twoSales returns a scenario like the one in TestSellLosesNoUpdate, using the given method.
func twoSales(t *testing.T, method func(Shop, context.Context, string, int) error) redlocktest.Scenario {
	db, dsn := newDatabase(t)
	sell := func(n int) func(context.Context, *redlocktest.Process) error {
		return func(ctx context.Context, p *redlocktest.Process) error {
			return method(Shop{p.Client, p.OpenDB("sqlite3", dsn)}, ctx, "mug", n)
		}
	}
	return redlocktest.Scenario{
		A: sell(1), B: sell(3),
		Reset: func() error { _, err := db.Exec(`UPDATE item SET stock = 10`); return err },
		State: func() (stock any, err error) {
			err = db.QueryRow(`SELECT stock FROM item`).Scan(&stock)
			return stock, err
		},
	}
}

// An expectedFailure records the failure that Explore reports instead of failing the test.
type expectedFailure struct {
	testing.TB
	message string
}

func (f *expectedFailure) Errorf(format string, args ...any) {
	f.message = fmt.Sprintf(format, args...)
}
