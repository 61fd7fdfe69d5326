//go:build unix && long

package suite

import (
	"context"
	"errors"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/opening"
	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/report"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestPrepareRunsKleppmannsPauseOnce(t *testing.T) {
	ctx := testenv.Bounded(t)
	pool := masters.NewPool(embedded.Kind, t.TempDir())
	defer pool.Close()
	s, err := Choose(ctx, io.Discard, Options{Schedules: 1})
	testenv.NoError(t, err)
	var out strings.Builder
	testenv.NoError(t, s.Prepare(ctx, &out, pool))
	const want = `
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

The other locks and faults follow.

`
	if got := regexp.MustCompile(` +\d+\.\d\d s  `).ReplaceAllString(out.String(), ""); got != want {
		t.Errorf("the opening is\n%s", &out)
	}

	testenv.NoError(t, pool.Close()) // another play would fail
	cells, _, err := s.sel.runAll(ctx, io.Discard, pool, s.openingRuns())
	if err != nil || len(cells) != 2 || cells[0].Corruptions != 1 || cells[1].Refusals != 1 || cells[0].Replay == "" {
		t.Errorf("the cells of the opening are %+v, %v", cells, err)
	}

	interrupted, interrupt := context.WithCancel(ctx)
	interrupt()
	var record Record
	if err := s.Play(interrupted, io.Discard, &record); err == nil || !slices.Equal(record.Cells, cells) || len(record.Logs) != 2 {
		t.Errorf("a run that is interrupted in its search keeps %+v, %v", record.Cells, err)
	}
}

func TestPlayShowsTheTableFirstAndKeepsTheOrderOfTheCells(t *testing.T) {
	ctx := testenv.Bounded(t)
	pool := masters.NewPool(embedded.Kind, t.TempDir())
	defer pool.Close()
	var shown Record
	errShown := errors.New("the table cannot be shown")
	s, err := Choose(ctx, io.Discard, Options{Schedules: 1, Jobs: 5, ShowTable: func(r Record) error {
		shown = r
		return errShown
	}})
	testenv.NoError(t, err)
	s.pool = pool
	s.runs = slices.DeleteFunc(s.runs, func(r live.Run) bool { return r.Scenario.Name != opening.Scenario || r.Guard != chaos.NoGuard })

	var record Record
	testenv.ErrorIs(t, s.Play(ctx, io.Discard, &record), errShown)
	if len(shown.Cells) != 2 || !slices.Equal(record.Cells, shown.Cells) || len(record.Stories) != 2 || len(record.Logs) != 2 {
		t.Fatalf("it shows %+v, and keeps %+v", shown.Cells, record.Cells)
	}

	cells, _, err := s.sel.runAll(ctx, io.Discard, pool, s.runs)
	testenv.NoError(t, err)
	if !slices.EqualFunc(cells, s.runs, func(c report.Cell, r live.Run) bool { return c.Scheme == r.Scheme.Name }) {
		t.Errorf("the cells are %+v", cells)
	}
	for _, c := range shown.Cells {
		if log := s.sel.completed[runKey{c.Fault, c.Scheme, c.Guard}].log; log != record.Logs[c.Key()] {
			t.Errorf("%v was played again", c.Key())
		}
	}
}
