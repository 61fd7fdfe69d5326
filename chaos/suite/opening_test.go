//go:build unix

package suite

import (
	"errors"
	"io"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestOnlyACompleteRunShowsTheTableFirst(t *testing.T) {
	for _, options := range []Options{
		{Schedules: 0},
		{Schedules: 1, Scheme: "redlock"},
		{Schedules: 1, Verbose: true},
		{Schedules: 1, Locks: []string{"mine=true"}},
	} {
		options.ShowTable = func(Record) error { return errors.New("it shows a table") }
		s, err := Choose(t.Context(), io.Discard, options)
		testenv.NoError(t, err)
		s.runs = nil
		if err := s.runOverview(t.Context(), io.Discard, Record{}); err != nil {
			t.Errorf("%+v: %v", options, err)
		}
	}
}

func TestOpeningRunsOnlyIfItsCellsAreSelected(t *testing.T) {
	for _, test := range []struct {
		options Options
		given   int
		want    string // the lock, or "" for no opening
	}{
		{want: "redlock"},
		{given: 3, want: "redlock/3"},
		{options: Options{Scheme: "redlock"}, want: "redlock"},
		{options: Options{Scheme: "redlock/7"}, want: "redlock/7"},
		{options: Options{Resource: "memory"}, want: "redlock"},
		{options: Options{Scheme: "single"}},
		{options: Options{Scenario: "gc-pause"}},
		{options: Options{Guard: "cas"}},
		{options: Options{Resource: "file"}},
		{options: Options{Locks: []string{"mine=true"}}},
	} {
		s, err := Choose(t.Context(), io.Discard, test.options)
		testenv.NoError(t, err)
		s.sel.given = test.given
		s.runs, err = s.sel.cells()
		testenv.NoError(t, err)
		got := ""
		if runs := s.openingRuns(); runs != nil {
			got = runs[0].Scheme.Name
		}
		if got != test.want {
			t.Errorf("%+v on %d given masters opens with %q, want %q", test.options, test.given, got, test.want)
		}
	}
}
