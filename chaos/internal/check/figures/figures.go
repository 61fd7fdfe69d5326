// Package figures defines the measurement results that package live produces and package report
// presents. It is an implementation detail of the chaos harness.
package figures

import (
	"fmt"
	"slices"
	"time"
)

// Measures holds the measurements for one scheme. Values that were not measured are zero.
type Measures struct {
	Scheme string `json:"scheme"`

	// Time to acquire a free lock, in milliseconds, with no added network delay.
	AcquireP50MS float64 `json:"acquire_p50_ms"`
	AcquireP99MS float64 `json:"acquire_p99_ms"`
	AcquireN     int     `json:"acquire_n"` // the number of acquisitions

	// Latency is the time to acquire a free lock at increasing network delays.
	Latency []Latency `json:"latency,omitempty"`

	// PairsPerS is the throughput of one client with 16 callers, in acquire/release pairs per
	// second.
	PairsPerS Sample `json:"pairs_per_s,omitzero"`

	// Down counts the successful attempts with 0, 1, 2 and 3 masters down.
	Down []Availability `json:"down,omitempty"`

	// FailoverMS is how long locking was unavailable, in milliseconds, from the death of the first
	// master or leader to its successor's first grant.
	FailoverMS float64 `json:"failover_ms,omitempty"`

	// NoDetection indicates that the harness itself replaced the only master, without delay. See
	// [Measures.OmitsDetection].
	NoDetection bool `json:"no_detection,omitempty"`

	// Sentinel lists the failover times of a single master with replicas and Sentinels, under
	// various settings.
	Sentinel []Failover `json:"sentinel,omitempty"`

	// StallMS is the machine's longest stall while Latency was being measured.
	StallMS float64 `json:"stall_ms,omitempty"`
	// Busy indicates that a value is missing because the machine stalled.
	Busy bool `json:"busy,omitempty"`
}

// OmitsDetection reports whether FailoverMS excludes the time a real system needs to detect a dead
// master. In results without the field no_detection, the only sign of this is a single master,
// so that Down has only two entries.
func (m Measures) OmitsDetection() bool { return m.NoDetection || m.FailoverMS > 0 && len(m.Down) == 2 }

// A Failover is one measurement of the time from a master's death to the first grant by the replica
// that three Sentinels promoted. Sentinel settings not listed here have their default values.
type Failover struct {
	MS          float64 `json:"ms"`
	DownAfterMS int64   `json:"down_after_ms"`    // Sentinel's down-after-milliseconds
	Redis       string  `json:"redis"`            // server version
	Missed      int     `json:"missed,omitempty"` // earlier tries on which the harness gave up
}

func (f Failover) String() string {
	text := fmt.Sprintf("%.1f s with down-after-milliseconds %d", f.MS/1000, f.DownAfterMS)
	if f.Missed > 0 {
		text += fmt.Sprintf(" (no new master in %d of %d tries)", f.Missed, f.Missed+1)
	}
	return text
}

// Latency is the time to acquire a lock with an added network delay.
type Latency struct {
	RoundTripMS float64 `json:"round_trip_ms"` // added round-trip time
	AcquireMS   Sample  `json:"acquire_ms"`
}

// A Sample summarizes repeated measurements of one value.
type Sample struct {
	Median float64 `json:"median"`
	Noise  float64 `json:"noise"` // half the range
}

// SampleOf returns the median and noise of the given measurements.
func SampleOf(all []float64) Sample {
	if len(all) == 0 {
		return Sample{}
	}
	sorted := slices.Sorted(slices.Values(all))
	return Sample{sorted[len(sorted)/2], (sorted[len(sorted)-1] - sorted[0]) / 2}
}

// TooNoisy is shown in place of a value whose measurements vary too much to be meaningful.
const TooNoisy = "too noisy"

// noisy reports whether the largest measurement is about twice the smallest, or more.
func (s Sample) noisy() bool { return s.Noise > s.Median/3 }

// Text formats the sample as its median plus or minus its noise. It returns [Unmeasured] for the
// zero Sample, and [TooNoisy] if the noise exceeds a third of the median.
func (s Sample) Text(digits int, unit string) string {
	switch {
	case s == (Sample{}):
		return Unmeasured
	case s.noisy():
		return TooNoisy
	}
	return fmt.Sprintf("%.*f ± %.*f%s", digits, s.Median, digits, s.Noise, unit)
}

// Over returns the ratio of s to base, or 0 if either is missing or too noisy.
func (s Sample) Over(base Sample) float64 {
	if base.Median == 0 || s.noisy() || base.noisy() {
		return 0
	}
	return s.Median / base.Median
}

// Availability records how many acquisition attempts were made and how many succeeded.
type Availability struct {
	Granted int `json:"granted"`
	Tried   int `json:"tried"`
}

// Unmeasured is shown in place of a missing value.
const Unmeasured = "not measured"

func (a Availability) String() string {
	if a.Tried == 0 {
		return Unmeasured
	}
	return fmt.Sprintf("%d of %d", a.Granted, a.Tried)
}

// WithDown returns the availability with n masters down.
func (m Measures) WithDown(n int) Availability {
	if n < len(m.Down) {
		return m.Down[n]
	}
	return Availability{}
}

// RoundTrips estimates the number of round trips per acquisition, as the increase in latency per
// added millisecond of round-trip time. It compares the two longest delays, because coarse timers
// make every delay slightly too long. If no estimate is possible, it returns [Unmeasured] or
// [TooNoisy].
func (m Measures) RoundTrips() string {
	if len(m.Latency) < 2 {
		return Unmeasured
	}
	first, last := m.Latency[len(m.Latency)-2], m.Latency[len(m.Latency)-1]
	added := Sample{last.AcquireMS.Median - first.AcquireMS.Median, last.AcquireMS.Noise + first.AcquireMS.Noise}
	if added.noisy() {
		return TooNoisy
	}
	return fmt.Sprintf("%.1f", added.Median/(last.RoundTripMS-first.RoundTripMS))
}

// Pauses summarizes the pauses seen by a goroutine that tries to run every millisecond.
type Pauses struct {
	Workers int           `json:"workers"` // goroutines computing and allocating concurrently
	Watched time.Duration `json:"watched_ns"`
	Longest time.Duration `json:"longest_ns"`
	Leases  []Outlasted   `json:"leases"`
}

// Outlasted counts the pauses that were longer than a lease.
type Outlasted struct {
	Lease  time.Duration `json:"lease_ns"`
	Pauses int           `json:"pauses"`
}

// DiskCost compares a scheme's throughput, in locks per second, on masters that differ only in
// whether they write every change to disk.
type DiskCost struct {
	Masters int    `json:"masters"`
	Callers int    `json:"callers"`
	Memory  Sample `json:"memory_per_s"`
	Fsync   Sample `json:"fsync_per_s"`
}
