// Package shard describes one part of a simulation search, so that chaos merge can check its input.
package shard

// A Shard records what one run of chaos search was asked to cover, and how far it got. It is stored
// with the results, so its JSON names must not change.
type Shard struct {
	Scheme   string `json:"scheme,omitempty"`   // "" for all
	Fault    string `json:"fault,omitempty"`    // "" for all
	Guard    string `json:"guard,omitempty"`    // "" for all
	Workload string `json:"workload,omitempty"` // "" for a random one, which is counted separately

	// Schedule k of the shard has the seed Seed + Index + k*Count.
	Seed      uint64 `json:"seed"`
	Index     int    `json:"index"`
	Count     int    `json:"count"`
	Schedules int    `json:"schedules"`

	Planned  int  `json:"planned"`          // combinations selected
	Searched int  `json:"searched"`         // combinations finished
	Failed   bool `json:"failed,omitempty"` // stopped by a signal or an error, not by --time
}

// Overlaps reports whether both shards were asked to run the same schedule of some combination.
func (s Shard) Overlaps(other Shard) bool {
	intersect := func(a, b string) bool { return a == b || a == "" || b == "" }
	sharesCombination := intersect(s.Scheme, other.Scheme) &&
		intersect(s.Fault, other.Fault) &&
		intersect(s.Guard, other.Guard) &&
		s.Workload == other.Workload
	return sharesCombination && s.sharesSeed(other)
}

func (s Shard) sharesSeed(other Shard) bool {
	early, late := s, other
	if late.seed(0) < early.seed(0) {
		early, late = late, early
	}
	step := uint64(early.Count)
	// The remainders repeat after at most early.Count schedules.
	for k := range min(late.Schedules, early.Count) {
		if distance := late.seed(k) - early.seed(0); distance%step == 0 {
			return distance/step < uint64(early.Schedules)
		}
	}
	return false
}

// seed returns the seed of schedule k.
func (s Shard) seed(k int) uint64 { return s.Seed + uint64(s.Index) + uint64(k)*uint64(s.Count) }
