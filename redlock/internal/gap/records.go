package gap

import (
	"maps"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/internal/checked"
)

// A record holds a client's gap state for one lock. Times are on the boot-time clock. The zero
// value means that nothing is known about the lock.
type record struct {
	// otherLibraryUntil is when the client stops expecting another library to want the lock.
	otherLibraryUntil time.Duration

	// hadLock is set once the client has released the lock while expecting another library. Only
	// then do its callers wait out every long gap.
	hadLock bool

	// gapEnd is the end of the gap started by this client's release. It is 0 if there is none or
	// the closing handover has been requested.
	gapEnd time.Duration
}

func (r record) expectsOtherLibrary(now time.Duration) bool { return now < r.otherLibraryUntil }

// neededUntil returns when the record can be discarded. A record outlives its gap because the gap's
// timer may fire late.
func (r record) neededUntil() time.Duration {
	forLateTimer := min(r.gapEnd, Long) // 0 if there is no gap
	return max(r.otherLibraryUntil, r.gapEnd+forLateTimer)
}

// maxRecords limits the number of gap records per client.
const maxRecords = 1024

// records holds a [record] for each lock that is in a gap or is likely to be wanted by a
// client without a ticket.
type records struct {
	// neededUntil is when the last record becomes obsolete. It is usually in the past, which lets
	// find skip the mutex.
	neededUntil atomic.Int64

	// mu guards byName.
	mu     checked.Mutex
	byName map[string]record
}

// find returns a copy of the lock's record, or the zero value if there is none.
func (all *records) find(name string, now time.Duration) record {
	if int64(now) >= all.neededUntil.Load() {
		return record{}
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.byName[name]
}

// update applies change to the lock's record, deleting the record if it is no longer needed. If the
// lock has no record and the map is full, the change is discarded.
func (all *records) update(name string, now time.Duration, change func(*record)) {
	all.mu.Lock()
	defer all.mu.Unlock()
	r, known := all.byName[name]
	change(&r)
	if r.neededUntil() <= now {
		delete(all.byName, name)
		return
	}
	if known || all.makeRoom(now) {
		all.byName[name] = r
		all.neededUntil.Store(max(all.neededUntil.Load(), int64(r.neededUntil())))
	}
}

// makeRoom reports whether the map has room for another record. If it is full, makeRoom first
// evicts all records except those for locks recently held by another library. all.mu must be held.
func (all *records) makeRoom(now time.Duration) bool {
	if all.byName == nil {
		all.byName = map[string]record{}
	}
	if len(all.byName) == maxRecords {
		maps.DeleteFunc(all.byName, func(_ string, r record) bool {
			return r.neededUntil() < now+otherLibraryWindow/2
		})
	}
	return len(all.byName) < maxRecords
}
