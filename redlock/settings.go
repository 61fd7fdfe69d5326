package redlock

import (
	"cmp"
	"crypto/rand"
	"io"
	"math"
	"reflect"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/quorum"
	"github.com/quorumlock/quorumlock/redlock/internal/lease"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// settings has the values of all options. It must not change while a lock uses it.
type settings struct {
	givenTTL             time.Duration // or derived
	minHold, maxWait     time.Duration
	timeout              time.Duration // as given, or derived
	quorum               int           // as given, or derived
	driftFactor          float64
	retryMin, retryMax   time.Duration
	extendLimit          time.Duration // without autoExtend, that of the extensions that lead to the minimum hold
	autoExtend           bool
	givenRetention       time.Duration // or derived
	slots                int
	shared               bool
	strict               bool
	otherLibraries       bool
	reentrant            bool
	backgroundRelease    bool          // for Do
	releaseReturnsAtOnce bool          // the call itself has got that option
	outlastsFaults       bool          // a waiter does not give up if an operator can help
	rejoinDelay          time.Duration // 0: none
	stuckAfter           stuckBounds   // as given
	owner                string
	trace                *Trace
	clock                clock.Clock
	random               io.Reader

	// Derived from the others:
	kind          kind
	terms         lease.Terms
	ttl           time.Duration // of a lease
	firstLease    time.Duration // of an attempt: it does not cover the minimum hold, see hold.go
	keyLife       time.Duration // of a key whose caller has the lock: the TTL, or the minimum hold if that is longer
	masterTimeout time.Duration
	retention     time.Duration
	need          int // the number of masters that must grant a lock
}

// derived marks a setting that apply computes from others, unless an option sets it.
const derived = math.MinInt

var noTrace = new(Trace)

func defaults() *settings {
	return &settings{
		givenTTL:       derived,
		slots:          1,
		maxWait:        clock.Forever,
		timeout:        derived,
		quorum:         derived,
		driftFactor:    DefaultDriftFactor,
		retryMin:       DefaultRetryMin,
		retryMax:       DefaultRetryMax,
		givenRetention: derived,
		owner:          defaultOwner(),
		trace:          noTrace,
		clock:          clock.System(),
		random:         rand.Reader,
	}
}

// apply returns the settings changed by opts, checked for n masters.
func (s *settings) apply(opts []Option, forClient bool, n int) (*settings, error) {
	if len(opts) == 0 && !forClient {
		return s, nil
	}
	changed := *s
	s = &changed
	for _, opt := range opts {
		if opt.set == nil {
			return nil, invalid("an Option is empty; create it with a function of this package")
		}
		if opt.clientOnly != "" && !forClient {
			return nil, invalid("%s belongs to New or Connect: it must be the same for all locks of a client", opt.clientOnly)
		}
		opt.set(s)
	}
	s.releaseReturnsAtOnce = s.releaseReturnsAtOnce && !forClient
	s.ttl = s.givenTTL.Truncate(time.Millisecond)
	if s.firstLease = s.ttl; s.givenTTL == derived {
		s.ttl, s.firstLease = s.defaultTTL(), DefaultTTL
	}
	s.keyLife = max(s.ttl, roundUp(s.minHold))
	longest := s.ttl
	if !s.autoExtend {
		longest, s.extendLimit = s.keyLife, s.keyLife
	}
	if s.masterTimeout = s.timeout; s.timeout == derived {
		s.masterTimeout = min(max(longest/20, minMasterTimeout), maxMasterTimeout)
	}
	if !s.autoExtend { // the first lease must last for two rounds, however short the TTL is
		s.firstLease = max(s.firstLease, min(roundUp(2*s.masterTimeout), s.keyLife))
	}
	if s.retention = s.givenRetention; s.givenRetention == derived {
		s.retention = max(DefaultFenceRetention, 2*s.keyLife)
	}
	if s.need = s.quorum; s.quorum == derived {
		s.need = quorum.Majority(n)
	}
	s.kind = s.chooseKind()
	s.terms = lease.Terms{Clock: s.clock, DriftFactor: s.driftFactor}
	if err := s.check(n); err != nil {
		return nil, err
	}
	s.terms.Lost = s.trace.Lost
	if s.retention != 0 {
		s.retention = max(s.retention.Truncate(time.Millisecond), minRetention)
	}
	return s, nil
}

// defaultTTL covers the minimum hold of a lock that is not extended. A shorter lease would end the work, and would not free the lock.
func (s *settings) defaultTTL() time.Duration {
	if s.autoExtend {
		return DefaultTTL
	}
	return max(DefaultTTL, roundUp(s.minHold))
}

func (s *settings) check(n int) error {
	switch {
	case s.minHold < 0 || s.minHold > MaxTTL:
		return invalid("minimum hold %v is not between 0 and %v", s.minHold, MaxTTL)
	case s.maxWait < 0:
		return invalid("maximum wait %v is negative", s.maxWait)
	case lacksUnit(s.minHold):
		return missingUnit("minimum hold", s.minHold)
	case lacksUnit(s.maxWait):
		return missingUnit("maximum wait", s.maxWait)
	case lacksUnit(s.masterTimeout):
		return missingUnit("master timeout", s.masterTimeout)
	case lacksUnit(s.retryMax) && s.retryMin < time.Microsecond:
		return missingUnit("retry", s.retryMax)
	case s.ttl < MinTTL:
		return invalid("TTL %v is below %v", s.givenTTL, MinTTL)
	case s.ttl > MaxTTL:
		return invalid("TTL %v is above %v", s.ttl, MaxTTL)
	case s.masterTimeout <= 0:
		return invalid("master timeout %v is not positive", s.masterTimeout)
	case s.keyLife <= s.masterTimeout:
		return invalid("TTL %v is not above the master timeout %v", s.ttl, s.masterTimeout)
	case math.IsNaN(s.driftFactor) || s.driftFactor < 0 || s.driftFactor >= 1:
		return invalid("drift factor %v is not within 0 and 1", s.driftFactor)
	case s.validity(s.ttl) <= 0:
		return invalid("TTL %v leaves nothing after a drift of %v", s.ttl, s.ttl-s.validity(s.ttl))
	case s.retryMin <= 0 || s.retryMax < s.retryMin:
		return invalid("retry between %v and %v: want 0 < min <= max", s.retryMin, s.retryMax)
	case s.autoExtend && s.extendLimit < s.ttl:
		return invalid("auto-extend limit %v is below the TTL %v", s.extendLimit, s.ttl)
	case s.retention != 0 && s.retention < 2*s.keyLife:
		return invalid("fence retention %v is below twice the %s", s.retention, s.describeKeyLife())
	case s.rejoinDelay < 0:
		return invalid("rejoin delay %v is negative", s.rejoinDelay)
	case s.rejoinDelay != 0 && s.rejoinDelay < s.keyLife:
		return invalid("%s is longer than the rejoin delay %v: WithRejoinDelay must be at least the longest TTL or hold", s.describeKeyLife(), s.rejoinDelay)
	case !keyspace.ValidOwner(s.owner):
		return invalid("owner %q does not have 1 to %d printable characters", s.owner, keyspace.MaxOwnerLen)
	case isNil(s.clock):
		return invalid("the clock is nil")
	case isNil(s.random):
		return invalid("the source of randomness is nil")
	case s.trace == nil:
		return invalid("the trace is nil")
	}
	if err := quorum.Valid(n, s.need); err != nil {
		return invalid("%v", err)
	}
	return cmp.Or(s.stuckAfter.check(), s.checkKind())
}

func (s *settings) describeKeyLife() string {
	if s.keyLife > s.ttl {
		return "minimum hold " + s.keyLife.String()
	}
	return "TTL " + s.ttl.String()
}

// lacksUnit reports whether a time is shorter than any round trip. It is then a number of seconds or milliseconds without its unit.
func lacksUnit(d time.Duration) bool { return 0 < d && d < 100*time.Microsecond }

func missingUnit(what string, d time.Duration) error {
	return invalid("%s %v is too short; is a unit missing, as in %d*time.Second?", what, d, d)
}

func (s *settings) checkName(name string) error {
	switch {
	case name == "":
		return invalid("the lock's name is empty")
	case len(name) > MaxNameLen:
		return invalid("the lock's name has %d bytes, more than %d", len(name), MaxNameLen)
	case keyspace.IsCounter(name):
		return invalid("the lock's name %q ends in %q, like the keys of the counters of locks", name, transport.CounterSuffix)
	}
	if s.strict && name == transport.MarkerKey {
		return invalid("the lock's name %q is the key of the masters' markers", name)
	}
	return nil
}

// validity returns how long after its start a lease remains valid: the TTL minus the drift.
func (s *settings) validity(ttl time.Duration) time.Duration {
	return s.terms.Validity(ttl)
}

// roundUp returns d in whole milliseconds, which is what the masters need.
func roundUp(d time.Duration) time.Duration {
	if whole := d.Truncate(time.Millisecond); whole < d {
		return whole + time.Millisecond
	}
	return d
}

// isNil reports whether v is nil, or a nil pointer in an interface.
func isNil(v any) bool {
	if v == nil {
		return true
	}
	p := reflect.ValueOf(v)
	return p.Kind() == reflect.Pointer && p.IsNil()
}

// counterKey returns the key of a lock's counter.
func (s *settings) counterKey(name string) string {
	if s.strict {
		return transport.SharedCounterKey(name)
	}
	return transport.CounterKey(name)
}
