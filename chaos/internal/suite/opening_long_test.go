//go:build long && unix

package suite

import (
	"context"
	"errors"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/live"
	"github.com/quorumlock/quorumlock/chaos/internal/opening"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// wantOpening is what Prepare prints, without the timestamps.
const wantOpening = `
Running Kleppmann's pause scenario with Redlock on 5 miniredis instances.
Two clients each acquire the lock, read a counter from a store, and increment it.

Without fencing, the store accepts every write:
client 1 gets the lock
client 1 reads 0
client 1 is paused, as in a long GC pause
client 1 is still paused when its lock expires
client 2 gets the lock
client 2 reads 0
client 2 writes 1
client 1 resumes as if it still held the lock
client 1 writes 1, overwriting the other client's update
  => LOST UPDATE: the store accepted 2 writes, but the counter is 1.

With fencing, each holder gets a larger token, and the store refuses stale tokens:
client 1 gets the lock with token 1
client 1 reads 0
client 1 is paused, as in a long GC pause
client 1 is still paused when its lock expires
client 2 gets the lock with token 2
client 2 reads 0
client 2 writes 1
client 1 resumes as if it still held the lock
client 1 is REFUSED by the store, because token 1 is stale
  => No update is lost: the store accepted 1 write, and the counter is 1.

The published Redlock algorithm has no token, so quorumlock adds one. This story
numbers the tokens from 1, but quorumlock's are usually large numbers, based on
the clocks of the servers, which Redlock calls masters.

`

// Prepare narrates two runs, without and with fencing. Both are also cells of the suite, which must
// reuse their results instead of running them again.
func TestPrepareRunsKleppmannsPauseOnce(t *testing.T) {
	ctx := testenv.Bounded(t)
	pool := newPool(t, embedded.Kind)
	s, err := Choose(ctx, io.Discard, Options{Schedules: 1})
	require.NoError(t, err)

	var out strings.Builder
	require.NoError(t, s.Prepare(ctx, &out, pool))

	timestamp := regexp.MustCompile(` +\d+\.\d\d s  `)
	assert.Equal(t, wantOpening, timestamp.ReplaceAllString(out.String(), ""))

	// runAll must reuse those results, because it cannot run anything on a closed pool.
	require.NoError(t, pool.Close())
	cells, _, err := s.sel.runAll(ctx, io.Discard, pool, s.openingRuns())

	require.NoError(t, err)
	require.Len(t, cells, 2)
	unfenced, fenced := cells[0], cells[1]
	assert.Equal(t, 1, unfenced.Corruptions)
	assert.NotEmpty(t, unfenced.Replay)
	assert.Equal(t, 1, fenced.Refusals)

	// The results are recorded even if the suite is interrupted during its search.
	interrupted, interrupt := context.WithCancel(ctx)
	interrupt()
	var record Record
	err = s.Play(interrupted, io.Discard, &record)

	assert.Error(t, err)
	assert.Equal(t, cells, record.Cells)
	assert.Len(t, record.Logs, 2)
}

// Play runs the cells of the overview table ahead of the others, so that the user sees the table
// early. That must neither reorder the final results nor run a cell twice.
func TestPlayShowsTheTableFirstAndKeepsTheOrderOfTheCells(t *testing.T) {
	ctx := testenv.Bounded(t)
	pool := newPool(t, embedded.Kind)
	var shown Record
	errCannotShow := errors.New("the table cannot be shown")
	saveTableAndFail := func(r Record) error {
		shown = r
		return errCannotShow
	}
	s, err := Choose(ctx, io.Discard, Options{All: true, Schedules: 1, Jobs: 5, ShowTable: saveTableAndFail})
	require.NoError(t, err)
	s.pool = pool
	// To save time, keep only the pause scenario without a guard. Two of its locks are in the table.
	s.runs = slices.DeleteFunc(s.runs, func(r live.Run) bool {
		return r.Scenario.Name != opening.Scenario || r.Guard != chaos.NoGuard
	})

	// The error from ShowTable stops Play after the table's cells.
	var record Record
	err = s.Play(ctx, io.Discard, &record)

	require.ErrorIs(t, err, errCannotShow)
	require.Len(t, shown.Cells, 2, "want one Redis and Redlock")
	require.Equal(t, shown.Cells, record.Cells)
	require.Len(t, record.Stories, 2)
	require.Len(t, record.Logs, 2)

	// The complete run reuses those cells, in their original positions.
	cells, _, err := s.sel.runAll(ctx, io.Discard, pool, s.runs)

	require.NoError(t, err)
	require.Len(t, cells, len(s.runs))
	for i, run := range s.runs {
		assert.Equal(t, run.Scheme.Name, cells[i].Scheme, "cell %d", i)
	}

	// A second run would have replaced the cell's log.
	for _, cell := range shown.Cells {
		result := s.sel.completed[runKey{cell.Fault, cell.Scheme, cell.Guard}]
		assert.Equal(t, record.Logs[cell.Key()], result.log, "%v ran again", cell.Key())
	}
}
