package soak

import (
	"bufio"
	"encoding/json"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// A journal writes a soak's events to a file and keeps running totals. Only the most recent events
// stay in memory.
type journal struct {
	now   func() time.Duration
	guard chaos.Guard

	mu          sync.Mutex
	out         *bufio.Writer
	totals      Counts // readers get copies of its maps
	last        []chaos.Event
	firstDamage []chaos.Event // the first failure and the events leading up to it
}

// maxRecentEvents is the number of recent events kept for the report on the first failure.
const maxRecentEvents = 15

func newJournal(w io.Writer, guard chaos.Guard, now func() time.Duration) *journal {
	return &journal{
		now: now, guard: guard, out: bufio.NewWriter(w),
		totals: Counts{Faults: map[string]int{}, Ineffective: map[string]int{}, Excluded: map[string]string{}},
	}
}

func (j *journal) record(e chaos.Event) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if e.At == 0 {
		e.At = j.now()
	}
	json.NewEncoder(j.out).Encode(e) // write errors are sticky and reported by flush
	j.last = append(j.last, e)
	if len(j.last) > maxRecentEvents {
		j.last = slices.Delete(j.last, 0, 1)
	}
	j.totals.Add(e, j.guard)
	if j.totals.Damage() > 0 && j.firstDamage == nil {
		j.firstDamage = slices.Clone(j.last)
	}
}

// count calls change to update the totals with j.mu held.
func (j *journal) count(change func(*Counts)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	change(&j.totals)
}

// counts returns a copy of the counts so far.
func (j *journal) counts() Counts {
	j.mu.Lock()
	defer j.mu.Unlock()
	c := j.totals
	c.Took = j.now()
	c.Faults = maps.Clone(c.Faults)
	c.Ineffective = maps.Clone(c.Ineffective)
	c.Excluded = maps.Clone(c.Excluded)
	return c
}

// flush writes any buffered events to the file. It returns the first write error encountered.
func (j *journal) flush() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.out.Flush()
}
