package redlock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/quorumlock/quorumlock/redlock/diagnosis"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// Check reads the version and the settings of every master, and tries the commands that a lock
// needs. An error matches ErrUnfit (a master must not be used) or ErrNoQuorum (too few masters are
// available). It has a [Finding] for each reason. Check leaves no key on the masters. In a Sentinel
// group, it checks each replica that could take over in the same way.
func (c *Client) Check(ctx context.Context) (Health, error) { return c.CheckLocks(ctx) }

// CheckLocks does what Check does, and also reads the keys of the named locks, without changing
// them. A master is unfit if the client's Redis user may not use these keys. A master is
// unavailable if one of the keys has other data or no expiry ([FindingBadKey]). If a key may belong
// to a client with other masters ([FindingOtherList]), CheckLocks watches the key for up to 4 s.
func (c *Client) CheckLocks(ctx context.Context, names ...string) (Health, error) {
	names = cloneNames(names)
	config, err := c.checkConfig(ctx, names)
	if err != nil {
		return Health{}, err
	}
	health := diagnosis.Examine(ctx, redisServers(c), config)
	for i, m := range health.Masters {
		c.learnFrom(i, m)
	}
	c.findOtherList(ctx, &health, names)
	c.findBadKeys(ctx, &health, names)
	return health, verdict(ctx, health, c.settings.need, 0)
}

// checkConfig validates the arguments of a check, and returns the requirements against which
// package diagnosis examines the masters.
func (c *Client) checkConfig(ctx context.Context, names []string) (*diagnosis.Config, error) {
	if c.servers == nil {
		return nil, invalid("these masters are not Redis servers")
	}
	if ctx == nil {
		return nil, invalid("the context is nil")
	}
	s := c.settings
	config := &diagnosis.Config{Quorum: s.need, TTL: s.keyLife, Timeout: s.checkTimeout(), Strict: s.strict}
	for _, name := range names {
		if err := s.checkName(name); err != nil {
			return nil, err
		}
		config.Keys = append(config.Keys, name, s.counterKey(name), transport.WaitersKey(name))
		config.Keys = append(config.Keys, s.moreKeys(name)...)
	}
	if s.rejoinDelay > 0 {
		config.Rejoining = func(uptime time.Duration) error {
			if left := vote.RejoinsIn(s.rejoinDelay, uptime); left > 0 {
				return &RejoinError{Left: left}
			}
			return nil
		}
	}
	return config, nil
}

// checkTimeout returns the master timeout for a check. It returns 0 unless the user has chosen one,
// so that the check uses its own, longer default.
func (s *settings) checkTimeout() diagnosis.MasterTimeout {
	if s.timeout == derived {
		return 0
	}
	return diagnosis.MasterTimeout(s.masterTimeout)
}

// learnFrom stores two results of a master's check. One is the master's time, so that the client's
// first token needs no confirmation. The other is whether the master evicts
// keys, which may later explain a lost lock.
func (c *Client) learnFrom(master int, m MasterHealth) {
	if !m.Reachable {
		return
	}
	if !slices.ContainsFunc(m.Findings, isUnfit) { // an unfit master may not have shown its time
		c.core.masters.SetTime(master, time.Now().Add(m.ClockOffset-m.RoundTrip/2))
	}
	if i := slices.IndexFunc(m.Findings, func(f Finding) bool { return f.Code == FindingEviction }); i >= 0 {
		c.core.evictions.Store(master, m.Findings[i])
	} else {
		c.core.evictions.Delete(master)
	}
}

// addEviction adds to a master's refusal that the master may have evicted the key. It does so only
// if an extension or a release has found the holder's key missing, and the last check has shown
// that this master may evict keys. Otherwise it returns refusal unchanged.
func (r *round) addEviction(master int, refusal error) error {
	answer := r.Votes[master].Answer
	holds := r.Op == transport.OpExtend || r.Op == transport.OpRelease
	if lacksKey := answer == vote.Gone || answer == vote.Held; !holds || !lacksKey {
		return refusal
	}
	if finding, evicts := r.core.evictions.Load(master); evicts {
		return fmt.Errorf("%w; it may have evicted the lock: %w", refusal, finding.(Finding))
	}
	return refusal
}

// verdict returns the error of a check, or nil if the masters are usable. The check fails if ctx
// has ended, if more than spare masters are unfit, or if fewer than need masters are available.
func verdict(ctx context.Context, h Health, need, spare int) error {
	if ctx.Err() != nil {
		return fmt.Errorf("redlock: check: %w", ctx.Err())
	}
	e := &QuorumError{Op: "check", Need: need, kind: ErrNoQuorum}
	for _, m := range h.Masters {
		for _, err := range m.Errors {
			e.Errors = multierror.Append(e.Errors, &MasterError{Node: m.Node, Err: err})
		}
		if slices.ContainsFunc(m.Findings, func(f Finding) bool { return f.Code.FaultsList() }) {
			spare = 0
		}
		switch {
		case slices.ContainsFunc(m.Findings, isUnfit):
			e.Lost++
		case len(m.Errors) > 0:
			e.Unknown++
		default:
			e.Won++
		}
	}
	switch {
	case e.Lost > spare:
		e.kind = ErrUnfit
	case e.Won >= need:
		return nil
	default:
		// The client could do without the unfit masters, so they count like masters that are down.
		e.Lost, e.Unknown = 0, e.Unknown+e.Lost
	}
	return e
}

func isUnfit(f Finding) bool { return f.Code.Severity() == Unfit }

// onlyRejoining reports whether Check failed only because the votes of restarted masters do not
// count yet, see [WithRejoinDelay].
func onlyRejoining(err error) bool {
	var e *QuorumError
	return errors.As(err, &e) && e.kind == ErrNoQuorum && e.rejoinsIn() > 0
}

// stragglerWait is how long Start waits for the other masters after a quorum. Without it, the order
// of the replies would decide whether Start finds an unfit master. Only tests change it.
var stragglerWait = 50 * time.Millisecond

// Start checks the masters in one round trip. Once a quorum is available, it waits only 50 ms for
// the other masters. [Connect] calls Start. After [New], Start is optional, and you should call it
// while the client holds no lock. With the check, the first lock takes three round trips after the
// TCP and TLS handshakes: the login, the check and the lock. A database other than 0 adds a fourth.
//
// Without Start, the client may not notice that two addresses in its list lead to the same server.
//
// By default, each master has 1 s to connect, and 2 s for each reply. For more time to connect, add
// dial_timeout to the URL, as in redis://host:6379?dial_timeout=5s. For slower replies, pass
// [WithMasterTimeout] with about five times the time of a reply, and a TTL of several such timeouts.
//
// If you build a go-redis client for an IP address without [ParseURL], set its DialTimeout. The
// check ignores the default dial timeout of go-redis for such a master, and gives up sooner.
//
// Start returns the errors of [Client.Check], but it goes on without an unfit master, such as a
// replica, if the others can form a quorum. It always refuses a server that is given twice, and an
// address that leads to several servers.
//
// After Start, even after one that failed, a master gets no request and has no vote until it has
// passed the check. The client repeats the check when it has a request for such a master. The
// client reports an unfit master to [Trace].MasterUnfit, unless Start returns ErrUnfit for it, and
// uses that master again once you have corrected it.
//
// The client checks a master again if the master refuses a request as an unfit master would, or
// shows another run_id. If the client's Redis user later loses only some rights on a master, that
// master still votes on the requests that it allows.
//
// The client checks each host name at least every 10 s, and follows a name that moves to another
// server. The new server has none of the client's locks, so the client keeps a lock only if the other
// masters still form a quorum. The client stays with the old server in these cases:
//
//   - Its Redis user lacks the right +info.
//   - It cannot open further connections, for example because the master has reached maxclients.
//   - You created it with New without calling Start, or its go-redis client is inside a wrapper of
//     your own.
//
// Moving a name can give a lock to two holders, so follow
// https://github.com/quorumlock/quorumlock/blob/main/docs/operate/changing-masters.md.
func (c *Client) Start(ctx context.Context) error {
	config, err := c.checkConfig(ctx, nil)
	if err != nil {
		return err
	}
	if c.core.closed() {
		return errClosed
	}
	health := newAdmission(c, config).Start(ctx, redisServers(c), stragglerWait)
	err = verdict(ctx, health, c.settings.need, len(c.servers)-c.settings.need)
	for master, m := range health.Masters {
		if i := slices.IndexFunc(m.Findings, isUnfit); i >= 0 && !errors.Is(err, ErrUnfit) {
			c.reportUnfit(master, m.Findings[i])
		}
	}
	return err
}

func newAdmission(c *Client, config *diagnosis.Config) *diagnosis.Admission {
	return &diagnosis.Admission{Config: config, Lifetime: c.core.lifetime, Admitted: c.learnFrom, Unfit: c.reportUnfit}
}

// watchMasters makes the client report masters that turn out unfit to [Trace].MasterUnfit, even if
// the user never calls Start.
func (c *Client) watchMasters() {
	if config, err := c.checkConfig(c.core.lifetime, nil); err == nil && c.settings.trace.MasterUnfit != nil {
		newAdmission(c, config).Watch(redisServers(c))
	}
}

// reportUnfit calls [Trace].MasterUnfit, unless the client is closed.
func (c *Client) reportUnfit(master int, finding Finding) {
	c.core.beginWork()
	defer c.core.endWork()
	if f := c.settings.trace.MasterUnfit; f != nil && !c.core.closed() {
		f(master, &MasterError{Node: c.core.masters.Name(master), Err: finding})
	}
}

// findBadKeys reads the keys of the named locks on each usable master. It adds a finding to a
// master on which such a key blocks the lock until an operator acts.
func (c *Client) findBadKeys(ctx context.Context, health *Health, names []string) {
	s := *c.settings
	if s.timeout == derived {
		s.masterTimeout = max(s.masterTimeout, time.Second) // the rest of a check is as lenient
	}
	down := make([]error, len(health.Masters))
	for i, m := range health.Masters {
		if len(m.Errors) > 0 {
			down[i] = m.Errors[0]
		}
	}
	for _, name := range names {
		read := newStatusRead(c.core, &s, name)
		copy(read.down, down)
		status := read.status(ctx, false)
		for i := range health.Masters {
			if down[i] == nil {
				addKeyFinding(&health.Masters[i], read, status, i)
			}
		}
		down = read.down
	}
}

// addKeyFinding adds the worst finding about the keys of a lock on one master.
func addKeyFinding(m *MasterHealth, read *statusRead, status Status, master int) {
	if err := read.down[master]; err != nil {
		m.Add(Finding{Code: FindingNoAnswer, Err: fmt.Errorf("did not show the keys of lock %q: %w", read.name, err)})
		return
	}
	var findings []Finding
	for number, slot := range status.Slots {
		key := transport.SlotKey(read.name, number)
		counter := read.settings.counterKey(key)
		otherType := transport.CauseOf(read.replies[key][master].Err) == transport.CauseWrongType
		add := func(code FindingCode, format string, args ...any) {
			findings = append(findings, Finding{Code: code, Err: fmt.Errorf(format, args...)})
		}
		switch seen := slot.Masters[master]; {
		case otherType && seen.State == StateHeld:
			add(FindingOtherType, "has data of another type under the key %q, so the lock is taken until that expires", key)
		case otherType:
			add(FindingBadKey, "has data of another type under the key %q, so it cannot grant that lock", key)
		case hasOtherData(seen):
			add(FindingBadKey, "has something other than a counter under the key %q, so it cannot grant that lock", counter)
		case seen.Left == NoLimit:
			add(FindingBadKey, "has the key %q without an expiry, so that lock may never become free", key)
		}
	}
	if len(findings) > 0 {
		m.Add(findings[max(slices.IndexFunc(findings, func(f Finding) bool { return f.Code == FindingBadKey }), 0)])
	}
}
