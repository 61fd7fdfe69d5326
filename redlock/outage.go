package redlock

import (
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

// reportOutage calls [Trace].Outage.
func (c *core) reportOutage(master string, err error) {
	defer logPanic("Outage")
	firstNonNil(c.settings.trace.Outage, LogTrace(nil).Outage)(master, err)
}
