// Package figures is plumbing of the chaos harness: it has the results of measurements. Package
// live measures them, and package report presents them.
package figures

import (
	"fmt"
	"slices"
	"time"
)

// Measures has the measurements of a scheme. A value that was not measured is zero.
type Measures struct {
	Scheme string `json:"scheme"`

	// The time to acquire a free lock, in milliseconds, without a delay on the network.
	AcquireP50MS float64 `json:"acquire_p50_ms"`
	AcquireP99MS float64 `json:"acquire_p99_ms"`
	AcquireN     int     `json:"acquire_n"` // the number of acquisitions

	// The same with increasing delays.
	Latency []Latency `json:"latency,omitempty"`

	// The acquisitions and releases of one client per second, for 16 callers.
	PairsPerS Sample `json:"pairs_per_s,omitzero"`

	// The successful attempts with 0, 1, 2 and 3 masters down.
	Down []Availability `json:"down,omitempty"`

	// The time without a lock, in milliseconds: from the death of the first master or the leader to the first grant of its successor.
	FailoverMS float64 `json:"failover_ms,omitempty"`

	// NoDetection means that the harness itself replaced the only master, at once. See [Measures.OmitsDetection].
	NoDetection bool `json:"no_detection,omitempty"`

	// The time without a lock if the only master has replicas and Sentinels, for different settings.
	Sentinel []Failover `json:"sentinel,omitempty"`

	StallMS float64 `json:"stall_ms,omitempty"` // the longest stall of the machine while the harness measured Latency
	Busy    bool    `json:"busy,omitempty"`     // a value is missing because the machine stalled
}

// OmitsDetection reports whether FailoverMS lacks the time in which a real system notices the death of a master. Results of earlier
// releases show that only by having one master.
func (m Measures) OmitsDetection() bool { return m.NoDetection || m.FailoverMS > 0 && len(m.Down) == 2 }

// Failover is one measurement of the time from the death of a master to the first grant of the replica that three Sentinels have promoted.
// The other settings of the Sentinels are their defaults.
type Failover struct {
	MS          float64 `json:"ms"`
	DownAfterMS int64   `json:"down_after_ms"`    // their down-after-milliseconds
	Redis       string  `json:"redis"`            // the version of the servers
	Missed      int     `json:"missed,omitempty"` // earlier tries, in which the harness gave up
}

func (f Failover) String() string {
	text := fmt.Sprintf("%.1f s with down-after-milliseconds %d", f.MS/1000, f.DownAfterMS)
	if f.Missed > 0 {
		text += fmt.Sprintf(" (no new master in %d of %d tries)", f.Missed, f.Missed+1)
	}
	return text
}

// Latency is the time to acquire a lock, with a delay on the network.
type Latency struct {
	RoundTripMS float64 `json:"round_trip_ms"` // added by the delay
	AcquireMS   Sample  `json:"acquire_ms"`
}

// Sample summarizes several measurements of one value.
type Sample struct {
	Median float64 `json:"median"`
	Noise  float64 `json:"noise"` // half of the range
}

// SampleOf summarizes measurements.
func SampleOf(all []float64) Sample {
	if len(all) == 0 {
		return Sample{}
	}
	sorted := slices.Sorted(slices.Values(all))
	return Sample{sorted[len(sorted)/2], (sorted[len(sorted)-1] - sorted[0]) / 2}
}

// TooNoisy is the text of a value whose measurements differ too much to mean anything.
const TooNoisy = "too noisy"

// noisy reports whether the largest measurement is about twice the smallest, or more.
func (s Sample) noisy() bool { return s.Noise > s.Median/3 }

// Text returns the sample with its noise.
func (s Sample) Text(digits int, unit string) string {
	switch {
	case s == (Sample{}):
		return Unmeasured
	case s.noisy():
		return TooNoisy
	}
	return fmt.Sprintf("%.*f ± %.*f%s", digits, s.Median, digits, s.Noise, unit)
}

// Over returns the ratio of two samples, or 0 if one is missing or too noisy.
func (s Sample) Over(base Sample) float64 {
	if base.Median == 0 || s.noisy() || base.noisy() {
		return 0
	}
	return s.Median / base.Median
}

// Availability counts attempts to acquire, and those that got the lock.
type Availability struct {
	Granted int `json:"granted"`
	Tried   int `json:"tried"`
}

// Unmeasured is the text of a value that is missing.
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

// RoundTrips returns the round trips of an acquisition: its additional time for each additional millisecond of a round trip. It compares
// the two longest delays, because timers are coarse and each delay is a little too long.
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

// Pauses has the pauses of a goroutine that asks to run every millisecond.
type Pauses struct {
	Workers int           `json:"workers"` // goroutines that computed and allocated beside it
	Watched time.Duration `json:"watched_ns"`
	Longest time.Duration `json:"longest_ns"`
	Leases  []Outlasted   `json:"leases"`
}

// Outlasted counts the pauses that were longer than a lease.
type Outlasted struct {
	Lease  time.Duration `json:"lease_ns"`
	Pauses int           `json:"pauses"`
}

// DiskCost has the locks per second of a scheme, on masters that differ only in whether they write each change to disk.
type DiskCost struct {
	Masters int    `json:"masters"`
	Callers int    `json:"callers"`
	Memory  Sample `json:"memory_per_s"`
	Fsync   Sample `json:"fsync_per_s"`
}
