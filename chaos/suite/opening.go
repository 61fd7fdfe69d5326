//go:build unix

package suite

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/opening"
	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
)

// openingRuns returns the two selected runs that show Kleppmann's pause, or nil if the selection lacks one. It also returns nil if the user
// has asked for events, or tests their own lock, whose results the timeline could be taken for.
func (s *Suite) openingRuns() (pair []live.Run) {
	testsOwnLock := slices.ContainsFunc(s.sel.external, func(l externalLock) bool { return l.own })
	usesMemory := s.sel.Resource == "" || s.sel.Resource == inMemory
	if s.sel.printsEvents() || testsOwnLock || !usesMemory {
		return nil
	}
	for _, guard := range []chaos.Guard{chaos.NoGuard, chaos.GuardReadsWrites} {
		i := slices.IndexFunc(s.runs, func(r live.Run) bool {
			return r.Scenario.Name == opening.Scenario && r.Scheme.Base() == "redlock" && r.Guard == guard
		})
		if i < 0 {
			return nil
		}
		pair = append(pair, s.runs[i])
	}
	return pair
}

// playOpening plays the opening runs before all others, and prints their timelines. Their results are cells of the run like any other, so
// playAll does not play them again.
func (s *Suite) playOpening(ctx context.Context, w io.Writer) error {
	runs := s.openingRuns()
	if runs == nil {
		return nil
	}
	opening.Introduce(w, s.describeMasters(runs[0].Scheme.Masters))
	s.sel.opened = map[runKey]played{}
	for _, r := range runs {
		r.Pool = s.pool
		p, err := s.sel.playUntilReached(ctx, io.Discard, r, "", func() {})
		if err != nil {
			return err
		}
		p.cell.Replay = s.sel.command(r)
		s.sel.opened[keyOf(r)] = p
		if p.cell.Verdict == chaos.Inconclusive {
			fmt.Fprintf(w, "\nThe run with %s did not reach its end, so it shows nothing. The results will say why.\n", r.Guard.Label())
			continue
		}
		opening.Print(w, r.Guard, p.story.Events)
	}
	fmt.Fprint(w, "\nThe other locks and faults follow.\n\n")
	return nil
}

// addOpening adds the results of the opening to the record of a run that ends before its scenarios.
func (s *Suite) addOpening(record *Record) {
	for _, r := range s.openingRuns() {
		p := s.sel.opened[keyOf(r)]
		record.Cells, record.Stories = append(record.Cells, p.cell), append(record.Stories, p.story)
		record.Logs[p.cell.Key()] = p.log
	}
}

func (s *Suite) describeMasters(n int) string {
	one, many := "Redis server", "Redis servers"
	if s.pool.String() == embedded.Kind.String() {
		one, many = "stand-in for Redis", "stand-ins for Redis"
	}
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}
