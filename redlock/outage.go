package redlock

import (
	"log/slog"
	"runtime/debug"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock/internal/outage"
)

// watchOutages arranges for outages to be reported. Only real servers get the default log, because a
// simulation or a user's test breaks its masters on purpose.
func (c *core) watchOutages(masters []transport.Master) {
	if _, isServer := masters[0].(*transport.Redis); isServer || c.settings.trace.Outage != nil {
		c.Masters.SetMonitor(outage.NewWatcher(c.Link, c.settings.need, c.reportOutage))
	}
}

// reportOutage calls [Trace].Outage. It logs a panic instead of passing it on, because no caller could
// recover, and the loss of a spare master would then end the process.
func (c *core) reportOutage(master string, err error) {
	defer func() {
		if value := recover(); value != nil {
			slog.Error("redlock: the trace's Outage callback panicked", "panic", value, "stack", string(debug.Stack()))
		}
	}()
	firstNonNil(c.settings.trace.Outage, LogTrace(nil).Outage)(master, err)
}
