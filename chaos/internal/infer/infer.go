// Package infer derives facts that a history does not record, such as which event ends a fault. The
// playground and the report's timelines both use it, so that their pictures agree.
package infer

import (
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// LeaseOver is the kind of the event that a timeline inserts at a holder's deadline.
const LeaseOver chaos.Kind = "over"

// IsJump reports whether e is a clock jump of a known size.
func IsJump(e chaos.Event) bool {
	return e.Kind == chaos.Began && e.Amount != 0 && (e.FaultName == "clock" || e.FaultName == "client-clock")
}

// duration returns how long a plan's fault lasts. It returns 0 if the fault has no amount, or if the
// amount means something else, such as the span of lost writes.
func duration(fault chaos.Event) time.Duration {
	timed := fault.Fault == chaos.FaultPause || fault.Fault == chaos.FaultPartition ||
		slices.Contains([]string{"kill", "reboot", "drop", "stall"}, fault.FaultName)
	if !timed {
		return 0
	}
	return fault.Amount
}

// FaultEnd returns the index of the later event at which a fault is over, or -1. If no end was
// recorded, a plan's fault is assumed to last as long as planned, and any other pause until the
// next event of its client or master.
func FaultEnd(fault chaos.Event, later chaos.History) int {
	if isPromotion(fault) {
		return -1 // it takes no time, so a later restart ends another kill
	}
	if duration(fault) > 0 {
		return plannedEnd(fault, later)
	}
	unreachable := strings.Split(fault.Peers, ", ") // a partition may heal one master at a time
	for i, e := range later {
		if clears(e, fault) {
			healed := strings.Split(e.Peers, ", ")
			unreachable = slices.DeleteFunc(unreachable, func(m string) bool { return slices.Contains(healed, m) })
		}
		if len(unreachable) == 0 || jumpsBack(e, fault) || replaces(e, fault) {
			return i
		}
	}
	if fault.Fault != chaos.FaultPause {
		return -1
	}
	return slices.IndexFunc(later, func(e chaos.Event) bool {
		return e.Actor == fault.Actor && e.Kind != LeaseOver && e.Kind != chaos.Expired
	})
}

// plannedEnd is [FaultEnd] for a fault with a [duration]. Only some plans record such a fault's end.
func plannedEnd(fault chaos.Event, later chaos.History) int {
	end := fault.At + duration(fault)
	recorded := slices.IndexFunc(later, func(e chaos.Event) bool {
		return e.At < end && replaces(e, fault) || e.At == end && clears(e, fault)
	})
	if recorded >= 0 {
		return recorded
	}
	return slices.IndexFunc(later, func(e chaos.Event) bool { return e.At >= end })
}

func clears(e, fault chaos.Event) bool {
	return e.Actor == fault.Actor && e.Kind == chaos.Ended && e.Fault == fault.Fault
}

func jumpsBack(e, fault chaos.Event) bool {
	return e.Actor == fault.Actor && IsJump(fault) && IsJump(e) && e.Amount == -fault.Amount
}

// replaces reports whether e ends a master's fault by promoting its replica. An isolation does not
// end that way, because the old master keeps serving the clients on its side.
func replaces(e, fault chaos.Event) bool {
	return e.Actor == fault.Actor && isPromotion(e) &&
		slices.Contains([]string{"kill", "reboot", "hang", "cut-replica"}, fault.FaultName)
}

// isPromotion reports whether a replica takes over in e. A plan's fault of the same name has an
// amount, and only discards the master's latest writes.
func isPromotion(e chaos.Event) bool { return e.FaultName == "forget" && e.Amount == 0 }

// IsExtension reports whether e lets a client back into its critical section by extending its
// earlier grant. A history records that as a second grant for the same request.
func IsExtension(e chaos.Event, earlier chaos.History) bool {
	if e.Kind != chaos.Acquired {
		return false
	}
	granted := false
	for _, previous := range slices.Backward(earlier) {
		if previous.Actor != e.Actor {
			continue
		}
		if previous.Kind == chaos.Asked {
			return granted
		}
		granted = granted || previous.Kind == chaos.Acquired && previous.Token == e.Token
	}
	return false
}
