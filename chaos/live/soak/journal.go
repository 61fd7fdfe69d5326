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

// journal writes the events of a soak to a file, and counts them. It keeps only the last few in memory.
type journal struct {
	now   func() time.Duration
	guard chaos.Guard

	mu          sync.Mutex
	out         *bufio.Writer
	totals      Counts // its maps are shared with no reader
	last        []chaos.Event
	firstDamage []chaos.Event // the first damage, and the events before it
}

// maxLast is how many events the report about the first damage has.
const maxLast = 15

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
	json.NewEncoder(j.out).Encode(e) // out keeps the first error for flush
	j.last = append(j.last, e)
	if len(j.last) > maxLast {
		j.last = slices.Delete(j.last, 0, 1)
	}
	j.totals.Add(e, j.guard)
	if j.totals.Damage() > 0 && j.firstDamage == nil {
		j.firstDamage = slices.Clone(j.last)
	}
}

// count changes the counts.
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
	c.Faults, c.Ineffective, c.Excluded = maps.Clone(c.Faults), maps.Clone(c.Ineffective), maps.Clone(c.Excluded)
	return c
}

// flush writes all events to the file, and returns the first error of writing.
func (j *journal) flush() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.out.Flush()
}
