package report

import (
	"testing"

	"github.com/quorumlock/quorumlock/chaos/check/figures"
)

func TestTimeWithoutLockSaysWhetherItIncludesDetection(t *testing.T) {
	sentinel := []figures.Failover{{MS: 31900, DownAfterMS: 30000}, {MS: 2300, DownAfterMS: 1000, Missed: 1}}
	for want, m := range map[string]Measures{
		"17 ms":             {FailoverMS: 17, Down: grantedOf(5, 5, 5, 5, 0)},
		"detection + 33 ms": {FailoverMS: 33, NoDetection: true},
		"detection + 52 ms": {FailoverMS: 52, Down: grantedOf(5, 5, 0)}, // of an earlier release
		"Sentinel: 31.9 s with down-after-milliseconds 30000; 2.3 s with down-after-milliseconds 1000 (no new master in 1 of 2 tries)": {
			FailoverMS: 33, NoDetection: true, Sentinel: sentinel,
		},
	} {
		if got := timeWithoutLock(m); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestAvailabilityTableNamesTheServersOfEachLock(t *testing.T) {
	for scheme, want := range map[string]string{fiveMasters: "5 Redis", "etcd": "3 etcd", "unknown": "Redis"} {
		r := comparisonRun()
		r.Measures = []Measures{{Scheme: scheme}}

		row := r.availabilityTable()[1]

		if got := row[1]; got != want {
			t.Errorf("servers of %s = %q, want %q", scheme, got, want)
		}
	}
}

func TestClusterSizeNoteNamesOnlyMeasuredSystems(t *testing.T) {
	r := comparisonRun()
	r.Measures = []Measures{r.measuresOf("etcd"), r.measuresOf("redsync")}

	outputs := []string{render(t, r.Markdown), savedHTML(t, r)}

	for _, output := range outputs {
		assertContainsAll(t, output, "etcd ran with three members", "Five members tolerate two failures")
	}
}

func sample(median, noise float64) Sample { return Sample{Median: median, Noise: noise} }

// grantedOf returns the availability with none, one and more masters down.
func grantedOf(tried int, granted ...int) (all []Availability) {
	for _, n := range granted {
		all = append(all, Availability{Granted: n, Tried: tried})
	}
	return all
}
