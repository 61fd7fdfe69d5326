package otelredlock

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// A group identifies the counters for one class and one master, which are initialized together.
type group struct {
	class  string
	master int
}

// noMaster is the group.master value for counters that are not kept per master.
const noMaster = -1

// isNew marks the group for the given master and the lock's class as initialized, and reports
// whether it was not already. If so, the caller must initialize the group's counters.
func (i *instruments) isNew(lock string, master int) bool {
	g := group{master: master}
	if i.class != nil {
		g.class = i.class(lock)
	}
	_, seen := i.groups.LoadOrStore(g, nil)
	return !seen
}

// startAtZero initializes the failure counters to 0, because Prometheus does not see an increase in
// a series whose first sample is 1.
func (i *instruments) startAtZero(class ...attribute.KeyValue) {
	start := func(counter metric.Int64Counter, types ...string) {
		for _, t := range types {
			counter.Add(context.Background(), 0, metric.WithAttributes(append(class, errorType.String(t))...))
		}
	}
	i.stuck.Add(context.Background(), 0, metric.WithAttributes(class...))
	start(i.lost, "expired", "lost")
	start(i.attempts, "held", "no_quorum", "expired", "lost", "_OTHER")
	start(i.extensions, "no_quorum", "expired", "lost", "released")
}
