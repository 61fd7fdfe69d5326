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

// Check reads the version and the settings of every master, and tries the commands that a lock
// needs. An error matches ErrUnfit (a master must not be used) or ErrNoQuorum (too few masters are
// available). It has a [Finding] for each reason. Check leaves no key on the masters.
func (c *Client) Check(ctx context.Context) (Health, error) { return c.CheckLocks(ctx) }

// CheckLocks does what Check does, and also reads the keys of the named locks, without changing
// them. A master is unfit if the client's Redis user may not use these keys. A master is
// unavailable if one of the keys has other data or no expiry ([FindingBadKey]). If a key may belong
// to a client with other masters ([FindingOtherList]), CheckLocks watches the key for up to 4 s.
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

// learnFrom stores two results of a master's check. One is the master's time, so that the client
// need not rely on its own wall clock for its first token. The other is whether the master evicts
// keys, which may later explain a lost lock.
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
// If you build a go-redis client for an IP address without [ParseURL], set its DialTimeout. The
// check ignores the default dial timeout of go-redis for such a master, and gives up sooner.
//
// Start returns the errors of [Client.Check], but it goes on without an unfit master, such as a
// replica, if the others can form a quorum. It always refuses a server that is given twice, and an
// address that leads to several servers.
//
// After Start, even after one that failed, a master gets no request and has no vote until it has
// passed the check. The client repeats the check when it has a request for such a master. The
// client reports an unfit master to [Trace].MasterUnfit, unless Start returns ErrUnfit for it.
//
// The client checks a master again if the master refuses a request as an unfit master would, or
// shows another run_id. If the client's Redis user later loses only some rights on a master, that
// master still votes on the requests that it allows. If a master's host name moves to another
// server, the client follows it; see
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

// Health is what [Client.Check] found. Masters has a [MasterHealth] for each master, in the order
// given to [New]. Findings has the warnings about all masters together.
type Health = diagnosis.Health

// MasterHealth has the version, the settings and the problems of one master.
// [diagnosis.MasterHealth] describes its fields.
type MasterHealth = diagnosis.MasterHealth

// A Finding is a problem that [Client.Check] found. It is an error. People read its field Err, and
// programs must use its field Code.
type Finding = diagnosis.Finding

// A Severity says what a [Finding] means for locks: [Unfit], [Unavailable] or [Warning].
type Severity = diagnosis.Severity

// A FindingCode names the kind of problem in a [Finding]. Codes never change, so programs can rely
// on them. The method Severity returns what the problem means for locks.
type FindingCode = diagnosis.FindingCode

// These are the severities of a [Finding], the worst first.
const (
	// Unfit means that the master must not be used until an operator has changed something.
	Unfit Severity = diagnosis.Unfit

	// Unavailable means that the master grants no locks now. The other masters may be enough.
	Unavailable Severity = diagnosis.Unavailable

	// Warning means that locks work, but that an operator should know of the finding.
	Warning Severity = diagnosis.Warning
)

// These codes describe a master that is [Unfit].
const (
	// FindingSameServer means that the same server was given twice.
	FindingSameServer FindingCode = diagnosis.FindingSameServer

	// FindingReplica means that the master is a replica.
	FindingReplica FindingCode = diagnosis.FindingReplica

	// FindingOldVersion means that the master's version is not supported.
	FindingOldVersion FindingCode = diagnosis.FindingOldVersion

	// FindingMissingRights means that the client's Redis user may not run a command that locks
	// need.
	FindingMissingRights FindingCode = diagnosis.FindingMissingRights

	// FindingCopiedMarker means, in strict mode, that the master has the marker of another master.
	FindingCopiedMarker FindingCode = diagnosis.FindingCopiedMarker

	// FindingNoScripts means that the master does not run Lua scripts.
	FindingNoScripts FindingCode = diagnosis.FindingNoScripts

	// FindingClusterNode means that the master is one of several shards of a cluster.
	FindingClusterNode FindingCode = diagnosis.FindingClusterNode

	// FindingSeveralServers means that the master's address leads to several servers.
	FindingSeveralServers FindingCode = diagnosis.FindingSeveralServers

	// FindingSentinel means that the master is a Sentinel, or its Sentinels do not know its
	// master_name.
	FindingSentinel FindingCode = diagnosis.FindingSentinel
)

// These codes describe a master that is [Unavailable].
const (
	// FindingRefused means that no server listens at the master's address.
	FindingRefused FindingCode = diagnosis.FindingRefused

	// FindingUnknownHost means that the master's name has no address.
	FindingUnknownHost FindingCode = diagnosis.FindingUnknownHost

	// FindingNoAnswer means that the master did not answer in time.
	FindingNoAnswer FindingCode = diagnosis.FindingNoAnswer

	// FindingExpectsTLS means that the master expects TLS, and the client did not use it.
	FindingExpectsTLS FindingCode = diagnosis.FindingExpectsTLS

	// FindingExpectsNoTLS means that the client used TLS, and the master does not expect it.
	FindingExpectsNoTLS FindingCode = diagnosis.FindingExpectsNoTLS

	// FindingCertificate means that the client or the master does not accept the other's
	// certificate.
	FindingCertificate FindingCode = diagnosis.FindingCertificate

	// FindingLogin means that the user or the password is missing or wrong.
	FindingLogin FindingCode = diagnosis.FindingLogin

	// FindingLoading means that the master is still loading its data.
	FindingLoading FindingCode = diagnosis.FindingLoading

	// FindingUnreachable means that there is no usable connection to the master, for a reason that
	// has no code of its own.
	FindingUnreachable FindingCode = diagnosis.FindingUnreachable

	// FindingOutOfMemory means that the master refuses writes because it has reached maxmemory.
	FindingOutOfMemory FindingCode = diagnosis.FindingOutOfMemory

	// FindingRefusesWrites means that the master refuses writes for a reason other than maxmemory,
	// such as a full disk.
	FindingRefusesWrites FindingCode = diagnosis.FindingRefusesWrites

	// FindingUnmarked means, in strict mode, that the master has no marker.
	FindingUnmarked FindingCode = diagnosis.FindingUnmarked

	// FindingRejoining means that the master has restarted, and has no vote yet; see
	// [WithRejoinDelay].
	FindingRejoining FindingCode = diagnosis.FindingRejoining

	// FindingBadKey means that a key of a checked lock has other data, or no expiry.
	FindingBadKey FindingCode = diagnosis.FindingBadKey
)

// These codes are warnings. Each describes one master, unless it is about all masters.
const (
	// FindingEviction means that the master may evict keys, and so delete locks.
	FindingEviction FindingCode = diagnosis.FindingEviction

	// FindingNoPersistence means that the master loses its data in a restart.
	FindingNoPersistence FindingCode = diagnosis.FindingNoPersistence

	// FindingLateSync means that the master loses its latest writes in a power loss.
	FindingLateSync FindingCode = diagnosis.FindingLateSync

	// FindingClock means that the master's clock differs from the clock of this machine.
	FindingClock FindingCode = diagnosis.FindingClock

	// FindingRestarted means that the master has restarted, and may have lost locks that are still
	// held.
	FindingRestarted FindingCode = diagnosis.FindingRestarted

	// FindingNoInfo means that the client's Redis user may not run INFO.
	FindingNoInfo FindingCode = diagnosis.FindingNoInfo

	// FindingNoConfig means that the client's Redis user may not run CONFIG GET, or that the master
	// hides its settings.
	FindingNoConfig FindingCode = diagnosis.FindingNoConfig

	// FindingUntriedRights means that the client's Redis user may not use the key on which Check
	// tries the commands.
	FindingUntriedRights FindingCode = diagnosis.FindingUntriedRights

	// FindingUntriedAddress means that Check could not find out whether the master's address leads
	// to several servers.
	FindingUntriedAddress FindingCode = diagnosis.FindingUntriedAddress

	// FindingNoRewriteSync means that the master loses its latest writes if the power fails during
	// a rewrite of its append-only file.
	FindingNoRewriteSync FindingCode = diagnosis.FindingNoRewriteSync

	// FindingNoRunID means that the master has no run_id, so it has two votes if it is given twice.
	FindingNoRunID FindingCode = diagnosis.FindingNoRunID

	// FindingNoChannels means that the client's Redis user may not use the channels that wake
	// waiters.
	FindingNoChannels FindingCode = diagnosis.FindingNoChannels

	// FindingFewRights means that the client's Redis user may not run MGET or PTTL, so locks need
	// more commands.
	FindingFewRights FindingCode = diagnosis.FindingFewRights

	// FindingNotStrict means that the master has a marker, and this client does not use strict
	// mode.
	FindingNotStrict FindingCode = diagnosis.FindingNotStrict

	// FindingClusterMode means that the master is a node of a cluster that may have several shards.
	FindingClusterMode FindingCode = diagnosis.FindingClusterMode

	// FindingMoved means that the master's address leads to another server than the open
	// connections of this client.
	FindingMoved FindingCode = diagnosis.FindingMoved

	// FindingEmptyHost means that the master's URL lacks a host, so that the client uses localhost.
	FindingEmptyHost FindingCode = diagnosis.FindingEmptyHost

	// FindingOtherType means that the key of a checked lock has data of another type that expires.
	FindingOtherType FindingCode = diagnosis.FindingOtherType

	// FindingNoSpare is about all masters. It means that no lock can be acquired if any one master
	// fails.
	FindingNoSpare FindingCode = diagnosis.FindingNoSpare

	// FindingOtherList is about all masters. It means that a client with other masters or another
	// quorum can get the same lock.
	FindingOtherList FindingCode = diagnosis.FindingOtherList

	// FindingEvenNumber is never reported, because an even number of masters survives a faulty one.
	FindingEvenNumber FindingCode = diagnosis.FindingEvenNumber
)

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

const (
	// findingLife is how long the client remembers that it saw a client with other masters on a
	// lock. During this time, Check reports the finding, and the trace is not told of that lock
	// again.
	findingLife = time.Minute

	// maxRecentFindings is the number of locks for which the client remembers such a finding.
	maxRecentFindings = 16

	// A client watches at most maxWatches keys at a time, and each at most once per watchPause.
	maxWatches = 4
	watchPause = time.Second
)

// A masterList describes this client's masters in the value of a lock's key, and compares them with
// the masters that the values of other clients describe. It is always a *[diagnosis.List]. The
// interface only keeps go-redis out of the types of a [Client].
type masterList interface {
	Stamp(random *[20]byte, quorum int)
	Fits(quorum int, value string) bool
	Misfit(quorum int, key, value string) *Finding
	Watch(ctx context.Context, quorum int, keys []string, limit time.Duration) *Finding
	Search(ctx context.Context, h Health, quorum int, keys []string) *Finding
}

// otherLists notices other clients whose masters or quorum do not fit those of this client, so that
// both could hold a lock at once. It mostly reads the replies that the client gets anyway, and
// sends requests only after a master has refused a holder.
type otherLists struct {
	// list describes this client's masters. It is nil if they are not Redis servers.
	list masterList

	// mu guards watched and findings.
	mu checked.Mutex

	// watched has the keys that the client is watching, or has watched within the last watchPause.
	watched []string

	// findings has the recent finding of each lock, by the lock's name.
	findings map[string]recentFinding
}

// A recentFinding is a finding with the time at which the client made it.
type recentFinding struct {
	Finding
	at time.Time
}

// screen checks whether a master's reply shows the key of a client whose masters or quorum do not
// fit this client's, and reports such a client. If the key's value does not settle that, and the
// master has refused a holder because of this key, screen starts to watch the key. It does not
// block.
func (o *otherLists) screen(r *round, reply *transport.Reply) {
	showsNoHolder := reply.Holder == "" && reply.Survey == nil
	if o.list == nil || showsNoHolder {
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

// watch runs after a holder has met another client's key on a master. It finds out in the
// background whether that key is only left over, or belongs to a second holder. A second holder
// shows itself by extending its key, so the watch may take as long as a lease.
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

// report passes a new finding to [Trace].OtherList. It does so even while the client is closing,
// because a short job may call Close before the reply with the finding arrives.
func (o *otherLists) report(r *round, f Finding) {
	if trace := r.settings.trace.OtherList; o.remember(r.Name, f) && trace != nil {
		r.core.runInBackground(func() { trace(r.Name, f) })
	}
}

// remember stores the finding for a lock, and reports whether it did. It does not if the lock
// already has a recent finding, or if too many locks have one.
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

// forget removes the findings that are older than findingLife. The caller holds o.mu.
func (o *otherLists) forget() {
	maps.DeleteFunc(o.findings, func(_ string, s recentFinding) bool { return time.Since(s.at) > findingLife })
}

// recent returns one of the findings of the last findingLife, or nil if there is none.
func (o *otherLists) recent() *Finding {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.forget()
	for _, s := range o.findings {
		return &s.Finding
	}
	return nil
}

// findOtherList adds a finding to h if the client has recently seen a client whose masters do not
// fit, or if the keys of the named locks show one. Without names, it searches the keys of any
// locks.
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
