package report

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos/internal/check/figures"
)

// A failover time that omits the time to detect the failure would make one Redis look too good.
func TestTimeWithoutLockShowsWhetherItIncludesDetection(t *testing.T) {
	// Measures.Down has an entry for each number of stopped masters, starting with none.
	allGranted, noneGranted := figures.Availability{Granted: 5, Tried: 5}, figures.Availability{Tried: 5}
	sentinel := []figures.Failover{{MS: 31900, DownAfterMS: 30000}, {MS: 2300, DownAfterMS: 1000, Missed: 1}}
	tests := []struct {
		name     string
		measures figures.Measures
		want     string
	}{
		{
			name:     "quorum survives",
			measures: figures.Measures{FailoverMS: 17, Down: []figures.Availability{allGranted, allGranted, allGranted, noneGranted}},
			want:     "17 ms",
		},
		{
			name:     "detection not measured",
			measures: figures.Measures{FailoverMS: 33, NoDetection: true},
			want:     "detection + 33 ms",
		},
		{
			name:     "one master, stored without no_detection",
			measures: figures.Measures{FailoverMS: 52, Down: []figures.Availability{allGranted, noneGranted}},
			want:     "detection + 52 ms",
		},
		{
			name:     "Sentinel",
			measures: figures.Measures{FailoverMS: 33, NoDetection: true, Sentinel: sentinel},
			want: "Sentinel: 31.9 s with down-after-milliseconds 30000; " +
				"2.3 s with down-after-milliseconds 1000 (no new master in 1 of 2 tries)",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.want, timeWithoutLock(tt.measures))
		})
	}
}

func TestAvailabilityTableNamesTheServersOfEachLock(t *testing.T) {
	const serversColumn = 1
	tests := []struct {
		scheme string
		want   string
	}{
		{scheme: fiveMasters, want: "5 Redis"},
		{scheme: "etcd", want: "3 etcd"},
		{scheme: "unknown", want: "Redis"},
	}
	for _, tt := range tests {
		t.Run(tt.scheme, func(t *testing.T) {
			r := comparisonRun()
			r.Measures = []figures.Measures{{Scheme: tt.scheme}}

			row := r.availabilityTable()[1] // below the header

			assert.Equal(t, tt.want, row[serversColumn])
		})
	}
}

// ZooKeeper also has three members in comparisonRun, but is not measured here, so the note names only etcd.
func TestClusterSizeNoteNamesOnlyMeasuredSystems(t *testing.T) {
	r := comparisonRun()
	r.Measures = []figures.Measures{r.measuresOf("etcd"), r.measuresOf("redsync")}

	outputs := []string{render(t, r.Markdown), savedHTML(t, r)}

	for _, output := range outputs {
		assertContainsAll(t, output, "etcd ran with three members", "Five members tolerate two failures")
	}
}
