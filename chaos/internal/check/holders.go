package check

import (
	"slices"

	"github.com/quorumlock/quorumlock/chaos"
)

// Holders lists the grants of the clients currently in the critical section. A client counts as
// inside from its grant until it leaves or dies, even while it is paused.
type Holders []chaos.Event

// Observe updates h with an event. For a grant, it returns the number of overlaps: the number of
// holders that conflict with the new one, and at least one if a semaphore was already full.
func (h *Holders) Observe(e chaos.Event) (overlaps int) {
	if e.Kind == chaos.Acquired || e.Kind == chaos.Left || e.Kind == chaos.Died {
		*h = slices.DeleteFunc(*h, func(other chaos.Event) bool { return other.Actor == e.Actor })
	}
	if e.Kind != chaos.Acquired {
		return 0
	}
	for _, other := range *h {
		overlaps += btoi(excludes(e, other))
	}
	*h = append(*h, e)
	return max(overlaps, btoi(e.Limit > 0 && len(*h) > int(e.Limit)))
}

// MostHolders returns the largest number of clients that were in the critical section at once.
func MostHolders(h chaos.History) (most int) {
	var holders Holders
	for _, e := range h {
		holders.Observe(e)
		most = max(most, len(holders))
	}
	return most
}

// excludes reports whether two grants must not be held at the same time.
func excludes(a, b chaos.Event) bool {
	if a.Reader && b.Reader {
		return a.Token != b.Token // a guard would refuse one of them
	}
	return a.Slot == b.Slot && a.Slot != chaos.NoSlot
}
