package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
)

// In comparisonRun, a pause breaks all ten locks that have a lease. The cases vary etcd's results.
func TestComparisonConcludesOnlyWhatTheRunSupports(t *testing.T) {
	const (
		broke       = "A holder that paused past its lease broke "
		withEtcd    = broke + "10 of the 11 locks, on Redis, etcd, ZooKeeper and PostgreSQL; "
		withoutEtcd = broke + "9 of the 11 locks, on Redis, ZooKeeper and PostgreSQL; "
		advisory    = "postgres-advisory did not run that scenario."
	)

	tests := []struct {
		name    string
		etcd    chaos.Outcome // verdict of every run with etcd
		partial string
		want    string
	}{
		{
			name: "no guard helps",
			etcd: chaos.Breaks,
			want: withEtcd + advisory,
		},
		{
			name: "a lock survives",
			etcd: chaos.Holds,
			want: withoutEtcd + "etcd did not break; " + advisory + " " + guardConclusion,
		},
		{
			name: "inconclusive",
			etcd: chaos.Inconclusive,
			want: withoutEtcd + "etcd had no conclusive run; " + advisory + " " + guardConclusion,
		},
		{
			name:    "partial run",
			etcd:    chaos.Breaks,
			partial: "the run was limited",
			want:    "",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := comparisonRun()
			r.Meta.Partial = tt.partial
			for i, c := range r.Cells {
				if c.Scheme == "etcd" {
					r.Cells[i].Verdict = tt.etcd
				}
			}

			got := r.comparisonConclusion()

			assert.Equal(t, tt.want, got)
		})
	}
}

func TestCostTableSaysFirstThatOnlyRedisRanWithoutFsync(t *testing.T) {
	for _, measured := range []string{"etcd ran with its defaults.", ""} { // without this remark, etcd ran without fsync
		r := comparisonRun()
		r.Locks = []Lock{{Name: "etcd", System: "etcd", Measured: measured}}

		for _, output := range []string{render(t, r.Markdown), savedHTML(t, r)} {
			beforeFigures, _, _ := strings.Cut(output, "round trips to acquire")
			assertContainsIff(t, measured != "", beforeFigures, "without fsync, whereas etcd ran with it", measured)
		}
	}
}
