package redlock

import (
	"context"
	"time"

	"github.com/quorumlock/quorumlock/redlock/diagnosis"
)

// startGrace is how long Start waits for the other masters after a quorum. Without it, the order of the replies would decide whether
// Start finds an unfit master. Only tests change it.
var startGrace = 50 * time.Millisecond

// Start checks the masters in one round trip, and returns the errors of [Client.Check]. Once a quorum is available, it waits only 50 ms
// for the other masters. [Connect] calls it. After [New] it is optional; call it while the client holds no lock.
//
// From then on, even if Start fails, a master gets no request and has no vote until it has passed the check. The client repeats the check
// when it has a request for such a master. If a master turns out unfit after Start has returned, the client calls [Trace].MasterUnfit.
func (c *Client) Start(ctx context.Context) error {
	config, err := c.checkConfig(ctx, nil)
	if err != nil {
		return err
	}
	if c.core.closed() {
		return errClosed
	}
	admission := &diagnosis.Admission{Config: config, Lifetime: c.core.lifetime, Admitted: c.learnTime, Unfit: c.reportUnfit}
	return verdict(ctx, admission.Start(ctx, c.servers, startGrace), c.settings.need)
}

func (c *Client) reportUnfit(master int, finding Finding) {
	c.core.beginWork()
	defer c.core.endWork()
	if f := c.settings.trace.MasterUnfit; f != nil && !c.core.closed() {
		f(master, &MasterError{Node: c.core.masters.Name(master), Err: finding})
	}
}
