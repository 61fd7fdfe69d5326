package redlock

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/quorumlock/quorumlock/redlock/diagnosis"
	"github.com/quorumlock/quorumlock/redlock/internal/checked"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// Check reads the version and the settings of every master, and tries the commands that a lock needs. An error matches ErrUnfit (a
// master must not be used) or ErrNoQuorum (too few masters are available). It has a [Finding] for each reason. Check leaves no key on
// the masters.
func (c *Client) Check(ctx context.Context) (Health, error) { return c.CheckLocks(ctx) }

// CheckLocks does what Check does. A master is also unfit if this user may not use the keys of these locks. CheckLocks does not change them.
// A master is unavailable if one of these keys has other data or no expiry ([FindingBadKey]).
// If a key may belong to a client with other masters ([FindingOtherList]), CheckLocks watches it for up to 4 s.
func (c *Client) CheckLocks(ctx context.Context, names ...string) (Health, error) {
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

// checkConfig checks the arguments of a check, and returns what the masters must suit.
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

// checkTimeout returns the master timeout if the user has chosen one.
func (s *settings) checkTimeout() diagnosis.MasterTimeout {
	if s.timeout == derived {
		return 0
	}
	return diagnosis.MasterTimeout(s.masterTimeout)
}

// learnFrom notes the clock of a master, so that even the first proposal does not depend on the wall clock.
// It also notes whether the master evicts keys, which may explain a lost lock later.
func (c *Client) learnFrom(master int, m MasterHealth) {
	if !m.Reachable {
		return
	}
	c.core.masters.SetTime(master, time.Now().Add(m.ClockOffset-m.RoundTrip/2))
	if i := slices.IndexFunc(m.Findings, func(f Finding) bool { return f.Code == FindingEviction }); i >= 0 {
		c.core.evictions.Store(master, m.Findings[i])
	} else {
		c.core.evictions.Delete(master)
	}
}

// addEviction adds a possible cause to the refusal of a master that no longer has a holder's key.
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

// verdict returns an error if ctx has ended, more masters are unfit than spare, or too few are available.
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
		e.Lost, e.Unknown = 0, e.Unknown+e.Lost // an unfit master that is spare counts like one that is down
	}
	return e
}

func isUnfit(f Finding) bool { return f.Code.Severity() == Unfit }

// onlyRejoining reports whether Check failed only because the votes of restarted masters do not count yet, see [WithRejoinDelay].
func onlyRejoining(err error) bool {
	var e *QuorumError
	return errors.As(err, &e) && e.kind == ErrNoQuorum && e.rejoinsIn() > 0
}

// stragglerWait is how long Start waits for the other masters after a quorum. Without it, the order of the replies would decide whether
// Start finds an unfit master. Only tests change it.
var stragglerWait = 50 * time.Millisecond

// Start checks the masters in one round trip. Once a quorum is available, it waits only 50 ms for the other masters. [Connect] calls it.
// After [New] it is optional; call it while the client holds no lock. With the check, the first lock
// takes three round trips after the TCP and TLS handshakes: the login, the check and the lock. A
// database other than 0 adds a fourth.
//
// If you build a go-redis client for an IP address without [ParseURL], set its DialTimeout, because
// the check ignores the default dial timeout of go-redis for such a master, and gives up sooner.
//
// Start returns the errors of [Client.Check], but it goes on without an unfit master, such as a replica, if the others can form a quorum.
// It always refuses a server that is given twice, and an address that leads to several servers.
//
// From then on, even if Start fails, a master gets no request and has no vote until it has passed the check. The client repeats the check
// when it has a request for such a master. The client reports an unfit master to [Trace].MasterUnfit, unless Start returns ErrUnfit for it.
// It checks a master again if that refuses a request as an unfit one would, or shows another run_id.
// A master that loses only some rights later still votes on the requests that it allows.
// It also follows the host names of the masters to other servers: see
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

// watchMasters lets the trace of a client without Start learn of masters that turn out unfit.
func (c *Client) watchMasters() {
	if config, err := c.checkConfig(c.core.lifetime, nil); err == nil && c.settings.trace.MasterUnfit != nil {
		newAdmission(c, config).Watch(redisServers(c))
	}
}

func (c *Client) reportUnfit(master int, finding Finding) {
	c.core.beginWork()
	defer c.core.endWork()
	if f := c.settings.trace.MasterUnfit; f != nil && !c.core.closed() {
		f(master, &MasterError{Node: c.core.masters.Name(master), Err: finding})
	}
}

// Health is what [Client.Check] found. Masters has a [MasterHealth] for each master, in the order given to [New]. Findings has the warnings
// about all masters together.
type Health = diagnosis.Health

// MasterHealth has the version, the settings and the problems of one master. [diagnosis.MasterHealth] describes its fields.
type MasterHealth = diagnosis.MasterHealth

// A Finding is a problem that [Client.Check] found. It is an error. People read its field Err, and programs must use its field Code.
type Finding = diagnosis.Finding

// Severity is what a [Finding] means for locks.
type Severity = diagnosis.Severity

// A FindingCode says what kind of problem it is. The codes do not change. Its method Severity returns what the problem means for locks.
type FindingCode = diagnosis.FindingCode

// The severities, the worst first.
const (
	Unfit       = diagnosis.Unfit       // this master must not be used until an operator has changed something
	Unavailable = diagnosis.Unavailable // this master grants no locks now; the other masters may be enough
	Warning     = diagnosis.Warning     // locks work, but an operator should know
)

// The codes of masters that are unfit.
const (
	FindingSameServer     = diagnosis.FindingSameServer     // the same server was given twice
	FindingReplica        = diagnosis.FindingReplica        // it is a replica
	FindingOldVersion     = diagnosis.FindingOldVersion     // its version is not supported
	FindingMissingRights  = diagnosis.FindingMissingRights  // this user may not run a command that locks need
	FindingCopiedMarker   = diagnosis.FindingCopiedMarker   // strict mode: it has the marker of another master
	FindingNoScripts      = diagnosis.FindingNoScripts      // it does not run Lua scripts
	FindingClusterNode    = diagnosis.FindingClusterNode    // it is one of several shards of a cluster
	FindingSeveralServers = diagnosis.FindingSeveralServers // its address leads to several servers
	FindingSentinel       = diagnosis.FindingSentinel       // it is a Sentinel, or its Sentinels do not know its master_name
)

// The codes of masters that are unavailable.
const (
	FindingRefused       = diagnosis.FindingRefused       // no server listens at its address
	FindingUnknownHost   = diagnosis.FindingUnknownHost   // its name has no address
	FindingNoAnswer      = diagnosis.FindingNoAnswer      // it did not answer in time
	FindingExpectsTLS    = diagnosis.FindingExpectsTLS    // the client did not use TLS
	FindingExpectsNoTLS  = diagnosis.FindingExpectsNoTLS  // the client used TLS
	FindingCertificate   = diagnosis.FindingCertificate   // one side does not accept the other's certificate
	FindingLogin         = diagnosis.FindingLogin         // the user or the password is missing or wrong
	FindingLoading       = diagnosis.FindingLoading       // it is reading its data
	FindingUnreachable   = diagnosis.FindingUnreachable   // there is no usable connection, for another reason
	FindingOutOfMemory   = diagnosis.FindingOutOfMemory   // it refuses writes: maxmemory is reached
	FindingRefusesWrites = diagnosis.FindingRefusesWrites // it refuses writes for another reason, such as a full disk
	FindingUnmarked      = diagnosis.FindingUnmarked      // strict mode: it has no marker
	FindingRejoining     = diagnosis.FindingRejoining     // it has restarted, see [WithRejoinDelay]
	FindingBadKey        = diagnosis.FindingBadKey        // a key of a checked lock has other data, or no expiry
)

// The codes of warnings.
const (
	FindingEviction       = diagnosis.FindingEviction       // it may delete locks
	FindingNoPersistence  = diagnosis.FindingNoPersistence  // it loses its data in a restart
	FindingLateSync       = diagnosis.FindingLateSync       // it loses its latest writes in a power loss
	FindingClock          = diagnosis.FindingClock          // its clock differs from the clock of this machine
	FindingRestarted      = diagnosis.FindingRestarted      // it may have lost locks that are still held
	FindingNoInfo         = diagnosis.FindingNoInfo         // this user may not run INFO
	FindingNoConfig       = diagnosis.FindingNoConfig       // this user may not run CONFIG GET, or the server hides its settings
	FindingUntriedRights  = diagnosis.FindingUntriedRights  // this user may not use the key on which Check tries the commands
	FindingUntriedAddress = diagnosis.FindingUntriedAddress // Check could not find out whether its address leads to several servers
	FindingNoRewriteSync  = diagnosis.FindingNoRewriteSync  // it loses its latest writes in a power loss during a rewrite of its file
	FindingNoRunID        = diagnosis.FindingNoRunID        // it has no run_id, so it has two votes if it is given twice
	FindingNoChannels     = diagnosis.FindingNoChannels     // this user may not use the channels that wake waiters
	FindingFewRights      = diagnosis.FindingFewRights      // this user may not run MGET or PTTL, so locks need more commands
	FindingNotStrict      = diagnosis.FindingNotStrict      // it has a marker, and this client does not use strict mode
	FindingClusterMode    = diagnosis.FindingClusterMode    // it is a node of a cluster that may have several shards
	FindingMoved          = diagnosis.FindingMoved          // its address leads to another server than the open connections of this client
	FindingEmptyHost      = diagnosis.FindingEmptyHost      // its URL lacks a host, which means localhost
	FindingOtherType      = diagnosis.FindingOtherType      // the key of a checked lock has data of another type that expires
	FindingNoSpare        = diagnosis.FindingNoSpare        // about all masters: if any master fails, no lock can be acquired
	FindingOtherList      = diagnosis.FindingOtherList      // about all masters: a client with other masters or another quorum can get the same lock
	FindingEvenNumber     = diagnosis.FindingEvenNumber     // never reported: an even number of masters survives a faulty one
)

// findBadKeys adds a finding for each usable master on which a key keeps clients from one of these locks until an operator acts.
func (c *Client) findBadKeys(ctx context.Context, health *Health, names []string) {
	s := *c.settings
	if s.timeout == derived {
		s.masterTimeout = max(s.masterTimeout, time.Second) // as for the rest of a check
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

const (
	// findingLife is how long Check repeats what a lock has found, and how long the trace does not get that lock again.
	findingLife       = time.Minute
	maxRecentFindings = 16

	// A client watches at most maxWatches keys at a time, and each at most once per watchPause.
	maxWatches = 4
	watchPause = time.Second
)

// A masterList is a *[diagnosis.List]. The interface keeps go-redis out of the types of a [Client].
type masterList interface {
	Stamp(random *[20]byte, quorum int)
	Fits(quorum int, value string) bool
	Misfit(quorum int, key, value string) *Finding
	Watch(ctx context.Context, quorum int, keys []string, limit time.Duration) *Finding
	Search(ctx context.Context, h Health, quorum int, keys []string) *Finding
}

// otherLists finds clients whose masters or quorum do not fit those of this one. It sends nothing unless a master refuses a holder.
type otherLists struct {
	list masterList // nil if the masters are not Redis servers

	mu       checked.Mutex
	watched  []string
	findings map[string]recentFinding // by lock
}

type recentFinding struct {
	Finding
	at time.Time
}

// screen checks the values of other clients in a reply. It does not block.
func (o *otherLists) screen(r *round, reply *transport.Reply) {
	if o.list == nil || reply.Holder == "" && reply.Survey == nil {
		return
	}
	holders := []string{reply.Holder}
	if reply.Survey != nil {
		holders = reply.Survey.Holders
	}
	for _, holder := range holders {
		if f := o.list.Misfit(r.settings.need, r.Name, holder); f != nil {
			o.report(r, *f)
			return
		}
	}
	holds := r.Op == transport.OpRepair || r.Op == transport.OpExtend
	if holds && reply.Holder != "" && !o.list.Fits(r.settings.need, reply.Holder) {
		o.watch(r)
	}
}

// watch finds out whether the rival of a holder is alive. That takes until its next extension.
func (o *otherLists) watch(r *round) {
	key := transport.SlotKey(r.Name, int(r.Slot))
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.watched) == maxWatches || slices.Contains(o.watched, key) {
		return
	}
	o.watched = append(o.watched, key)
	go func() {
		if f := o.list.Watch(r.core.lifetime, r.settings.need, []string{key}, max(r.settings.ttl, DefaultTTL)); f != nil && !r.core.closed() {
			o.report(r, *f)
		}
		select {
		case <-time.After(watchPause):
		case <-r.core.lifetime.Done():
		}
		o.mu.Lock()
		defer o.mu.Unlock()
		o.watched = slices.DeleteFunc(o.watched, func(watched string) bool { return watched == key })
	}()
}

// report also passes on a reply for which Close waits, because a short job has ended by then.
func (o *otherLists) report(r *round, f Finding) {
	if trace := r.settings.trace.OtherList; o.remember(r.Name, f) && trace != nil {
		r.core.runInBackground(func() { trace(r.Name, f) })
	}
}

// remember reports whether a finding is news.
func (o *otherLists) remember(name string, f Finding) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.forget()
	if _, known := o.findings[name]; known || len(o.findings) == maxRecentFindings {
		return false
	}
	o.findings[name] = recentFinding{f, time.Now()}
	return true
}

// forget removes the old findings. The caller holds mu.
func (o *otherLists) forget() {
	maps.DeleteFunc(o.findings, func(_ string, s recentFinding) bool { return time.Since(s.at) > findingLife })
}

// recent returns what the client's locks have found lately, or nil.
func (o *otherLists) recent() *Finding {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.forget()
	for _, s := range o.findings {
		return &s.Finding
	}
	return nil
}

// findOtherList adds a finding if the masters show a client of another list on these locks, or on any lock if there are no names.
func (c *Client) findOtherList(ctx context.Context, h *Health, names []string) {
	var keys []string
	for _, name := range names {
		for slot := range c.settings.slots {
			keys = append(keys, transport.SlotKey(name, slot))
		}
	}
	lists := &c.core.otherLists
	found := lists.recent()
	if found == nil {
		found = lists.list.Search(ctx, *h, c.settings.need, keys)
	}
	if found != nil {
		h.Findings = append(h.Findings, *found)
	}
}
