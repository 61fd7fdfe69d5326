package sql_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
)

// Each run commits its work, and the first two fail afterward.
func TestDocumentedUniqueKeyLetsARetriedJobCommitOnce(t *testing.T) {
	t.Parallel()
	page := testenv.ReadPage(t, "../../../docs/guide/go-recipes.md").Section("If a repeat does harm")
	d := openTokenTable(t, setup{driver: "postgres", dsn: postgresDSN(t)}, tokens)
	d.exec(page.Code("CREATE TABLE job_done"))
	running, stop := context.WithCancel(d.ctx)
	defer stop()
	runs := map[time.Time]int{}

	err := d.locks.Every(running, "lock:billing", time.Second, 0, func(ctx context.Context, due time.Time) error {
		require.NoError(t, tokens.Transact(ctx, d.db, func(ctx context.Context, tx *sql.Tx) error {
			result, err := tx.ExecContext(ctx, page.Code("INSERT INTO job_done"), "billing", due)
			require.NoError(t, err)
			if inserted, err := result.RowsAffected(); inserted == 0 {
				return err
			}
			return sqlWork(addOne)(ctx, tx)
		}))
		if runs[due]++; runs[due] < 3 {
			return errors.New("the reply was lost")
		}
		stop()
		return nil
	}, redlock.WithJobRetries(2))

	require.ErrorIs(t, err, context.Canceled)
	assert.Equal(t, initialTotal+len(runs), d.total(), "one commit for each period")
}
