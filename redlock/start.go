package redlock

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/internal/diagnosis"
)

// stragglerWait is how long Start waits for the remaining masters once it has a quorum. Without it,
// detecting an unfit master would depend on the order of the replies. It is a variable for testing.
var stragglerWait = 50 * time.Millisecond

// Start checks the masters in one round trip. Once a quorum is available, it waits only 50 ms for
// the rest. [Connect] calls Start automatically. After [New] it is optional, and should be called
// while the client holds no locks. Including the check, acquiring the first lock takes three round
// trips after the TCP and TLS handshakes: authentication, the check and the acquisition. Selecting
// a database other than 0 adds a fourth.
//
// Without Start, the client may not notice that two of its addresses refer to the same server. Its
// first token also follows the fastest clock, so if that clock is ahead and a master then loses its
// data, a guard may refuse the rightful holder. For the cases that remain even with Start, see
// https://github.com/quorumlock/quorumlock/blob/main/docs/design/proofs/tokens.md#where-fencing-ends.
//
// By default, each master is allowed 1 s to connect and 2 s per reply. To allow more time to
// connect, add dial_timeout to the URL, as in redis://host:6379?dial_timeout=5s. For slower
// replies, set [WithMasterTimeout] to about five times the response time, and the TTL to several
// times that timeout.
//
// If you create a go-redis client for an IP address without using [ParseURL], set its DialTimeout
// explicitly. For such a master, the check ignores the go-redis default and gives up sooner.
//
// Start returns the same errors as [Client.Check], except that it proceeds without an [Unfit]
// master, such as a replica, if the others can form a quorum. It always refuses a server that is
// listed twice and an address that routes to several servers.
//
// Once Start has been called, even unsuccessfully, a master receives no requests and cannot vote
// until it passes the check. The client reruns the check when it has a request for such a master.
// An unfit master is reported to [Trace].MasterUnfit, unless Start returns [ErrUnfit] for it, and
// is used again once you have fixed it. A master that may evict locks passes the check. If it would
// keep its vote after an eviction (see [WithRejoinDelay]), it is reported to [Trace].MasterWarning.
//
// The client also rechecks a master that refuses a request the way an unfit master would, or that
// reports a different run_id. If the client's Redis user later loses only some of its ACL
// permissions on a master, that master still votes on the requests it allows.
//
// The client rechecks each host name at least every 10 s, and follows the name if it moves to a
// different server. The new server holds none of the client's locks, so a lock survives only if the
// other masters still form a quorum. The client stays with the old server in these cases:
//
//   - Its Redis user lacks the +info permission.
//   - It cannot open new connections, for example because the master has reached maxclients.
//   - It was created with New and Start was never called, or the go-redis client is inside your own
//     wrapper.
//
// Moving a host name can result in two holders of the same lock, so follow the procedure in
// https://github.com/quorumlock/quorumlock/blob/main/docs/operate/changing-masters.md.
func (c *Client) Start(ctx context.Context) error {
	config, err := c.checkConfig(ctx, nil)
	if err != nil {
		return err
	}
	if c.core.Closed() {
		return errClosed
	}
	c.core.voters.History.Configure(ctx)
	health := newAdmission(c, config).Start(ctx, redisServers(c), stragglerWait)
	err = checkError(ctx, health, c.core.settings.need, len(c.servers)-c.core.settings.need)
	c.core.voters.SetAwaitedReports(err == nil)
	for master, m := range health.Masters {
		if i := slices.IndexFunc(m.Findings, isUnfit); i >= 0 && !errors.Is(err, ErrUnfit) {
			c.reportUnfit(master, m.Findings[i])
		}
	}
	return err
}

func newAdmission(c *Client, config *diagnosis.Config) *diagnosis.Admission {
	return &diagnosis.Admission{
		Config:   config,
		Lifetime: c.core.Lifetime,
		Admitted: func(master int, m MasterHealth) { c.admit(master, m, config) },
		Unfit:    c.reportUnfit,
	}
}

// admit records the health of a master that has passed its check, and warns if that master may
// evict a lock and still vote. No other warning is reported, because only eviction causes two
// holders without a fault.
func (c *Client) admit(master int, m MasterHealth, config *diagnosis.Config) {
	c.recordHealth(master, m)
	if i := slices.IndexFunc(m.Findings, isEviction); i >= 0 && !config.DelaysAfterEviction(&m) {
		c.reportWarning(master, m.Findings[i])
	}
}

// reportWarning calls [Trace].MasterWarning, unless the client is closed or has already done so for
// this master. The call has its own goroutine, because the admission holds its mutex.
func (c *Client) reportWarning(master int, finding Finding) {
	c.core.BeginWork()
	if _, repeated := c.core.warnings.Swap(master, true); repeated || c.core.Closed() {
		c.core.EndWork()
		return
	}
	report := firstNonNil(c.core.settings.trace.MasterWarning, LogTrace(nil).MasterWarning)
	go func() { // not RunInBackground, because the check does not run on the client's clock
		defer c.core.EndWork()
		report(master, &MasterError{Node: c.core.Masters.Name(master), Err: finding})
	}()
}

// watchMasters arranges for masters that turn out to be unfit to be reported to
// [Trace].MasterUnfit, even if the user never calls Start. It does nothing if that callback is nil,
// because confirming that a master is unfit takes extra requests.
func (c *Client) watchMasters() {
	if config, err := c.checkConfig(c.core.Lifetime, nil); err == nil && c.core.settings.trace.MasterUnfit != nil {
		newAdmission(c, config).Watch(redisServers(c))
	}
}

// reportUnfit calls [Trace].MasterUnfit, unless the client is closed.
func (c *Client) reportUnfit(master int, finding Finding) {
	c.core.BeginWork()
	defer c.core.EndWork()
	if !c.core.Closed() {
		report := firstNonNil(c.core.settings.trace.MasterUnfit, LogTrace(nil).MasterUnfit)
		report(master, &MasterError{Node: c.core.Masters.Name(master), Err: finding})
	}
}
