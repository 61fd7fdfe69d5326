package otelredlock

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// A group stands for the counters that start together: those of one class and one master.
type group struct {
	class  string
	master int
}

const noMaster = -1

// isNew reports whether this is the first call for a lock's class and a master.
func (i *instruments) isNew(lock string, master int) bool {
	g := group{master: master}
	if i.class != nil {
		g.class = i.class(lock)
	}
	_, seen := i.groups.LoadOrStore(g, nil)
	return !seen
}

// startAtZero creates the counters of failures. Prometheus sees no increase in a series that appears with the value 1.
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
