package redlock

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock/diagnosis"
)

// stragglerWait is how long Start waits for the other masters after a quorum. Without it, the order of the replies would decide whether
// Start finds an unfit master. Only tests change it.
var stragglerWait = 50 * time.Millisecond

// Start checks the masters in one round trip. Once a quorum is available, it waits only 50 ms for the other masters. [Connect] calls it.
// After [New] it is optional; call it while the client holds no lock.
//
// Start returns the errors of [Client.Check], but it goes on without an unfit master, such as a replica, if the others can form a quorum.
// It always refuses a server that is given twice, and an address that leads to several servers.
//
// From then on, even if Start fails, a master gets no request and has no vote until it has passed the check. The client repeats the check
// when it has a request for such a master. The client reports an unfit master to [Trace].MasterUnfit, unless Start returns ErrUnfit for it.
// It checks a master again if that refuses a request as an unfit one would, or shows another run_id.
// It also follows the host names of the masters to other servers: see docs/operate/changing-masters.md.
func (c *Client) Start(ctx context.Context) error {
	config, err := c.checkConfig(ctx, nil)
	if err != nil {
		return err
	}
	if c.core.closed() {
		return errClosed
	}
	health := c.newAdmission(config).Start(ctx, c.servers, stragglerWait)
	err = verdict(ctx, health, c.settings.need, len(c.servers)-c.settings.need)
	for master, m := range health.Masters {
		if i := slices.IndexFunc(m.Findings, isUnfit); i >= 0 && !errors.Is(err, ErrUnfit) {
			c.reportUnfit(master, m.Findings[i])
		}
	}
	return err
}

func (c *Client) newAdmission(config *diagnosis.Config) *diagnosis.Admission {
	return &diagnosis.Admission{Config: config, Lifetime: c.core.lifetime, Admitted: c.learnTime, Unfit: c.reportUnfit}
}

// watchMasters lets the trace of a client without Start learn of masters that turn out unfit.
func (c *Client) watchMasters() {
	if config, err := c.checkConfig(c.core.lifetime, nil); err == nil && c.settings.trace.MasterUnfit != nil {
		c.newAdmission(config).Watch(c.servers)
	}
}

func (c *Client) reportUnfit(master int, finding Finding) {
	c.core.beginWork()
	defer c.core.endWork()
	if f := c.settings.trace.MasterUnfit; f != nil && !c.core.closed() {
		f(master, &MasterError{Node: c.core.masters.Name(master), Err: finding})
	}
}
