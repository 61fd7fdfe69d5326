// Package infer derives facts that a history does not record, such as which event ends a fault. The
// playground and the report's timelines both use it, so that their pictures agree.
package infer

import (
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
)

// LeaseOver is the kind of the event that a timeline inserts at a holder's deadline.
const LeaseOver chaos.Kind = "over"

// IsJump reports whether e is a clock jump of a known size.
func IsJump(e chaos.Event) bool {
	return e.Kind == chaos.Began && e.Amount != 0 && (e.FaultName == "clock" || e.FaultName == "client-clock")
}

// FaultEnd returns the index of the later event at which a fault is over, or -1. If no end was
// recorded, a paused client or master is assumed to resume at its next event, and a plan's
// partition to last as long as planned.
func FaultEnd(fault chaos.Event, later chaos.History) int {
	unreachable := strings.Split(fault.Peers, ", ") // a partition may heal one master at a time
	for i, e := range later {
		if e.Actor != fault.Actor {
			continue
		}
		if e.Kind == chaos.Ended && e.Fault == fault.Fault {
			healed := strings.Split(e.Peers, ", ")
			unreachable = slices.DeleteFunc(unreachable, func(m string) bool { return slices.Contains(healed, m) })
		}
		jumpsBack := IsJump(fault) && IsJump(e) && e.Amount == -fault.Amount
		promotesReplica := fault.FaultName == "cut-replica" && e.FaultName == "forget"
		if len(unreachable) == 0 || jumpsBack || promotesReplica {
			return i
		}
	}
	switch {
	case fault.Fault == chaos.FaultPause:
		return slices.IndexFunc(later, func(e chaos.Event) bool { return e.Actor == fault.Actor && e.Kind != LeaseOver })
	case fault.Fault == chaos.FaultPartition && fault.Amount > 0:
		return slices.IndexFunc(later, func(e chaos.Event) bool { return e.At >= fault.At+fault.Amount })
	}
	return -1
}
