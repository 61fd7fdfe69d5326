package chaos

import (
	"testing"
	"time"
)

// checkBackend has one client, which gets the lock. Its Check returns the remaining time.
type checkBackend struct {
	Backend
	BackendClient
	until, remaining time.Duration
	released         bool
}

func (b *checkBackend) Now() time.Duration                { return time.Second }
func (b *checkBackend) Client(int) (BackendClient, error) { return b, nil }
func (b *checkBackend) Check() (time.Duration, error)     { return b.remaining, nil }

func (b *checkBackend) Acquire(time.Duration, Point) (*Grant, error) {
	return &Grant{Granted: true, Until: b.until}, nil
}

func (b *checkBackend) Release(Point) error {
	b.released = true
	return nil
}

func TestCheckMakesAClientLeaveIfItHasLostItsLock(t *testing.T) {
	for name, test := range map[string]struct {
		until, remaining time.Duration
		leaves, fails    bool
	}{
		"a valid lock":                    {until: time.Minute, remaining: time.Second},
		"a lost lock":                     {until: time.Minute, leaves: true},
		"a lost lock that does not end":   {leaves: true},
		"a lease that has ended too soon": {until: time.Second, fails: true},
	} {
		b := &checkBackend{until: test.until, remaining: test.remaining}
		s := NewScript(b, NewRecorder(b.Now, nil), Scenario{TTL: time.Second}, Scheme{}, NoGuard)
		c := s.Client(1)
		c.Acquire()
		c.Check()
		if fails := s.Err() != nil; fails != test.fails || b.released != test.leaves || c.inside == test.leaves {
			t.Errorf("%s: the error is %v, released %v, inside %v", name, s.Err(), b.released, c.inside)
		}
	}
}

// refusingBackend has one client, which gets the lock. Each extension takes some time, and fails.
type refusingBackend struct {
	checkBackend
	now, perExtension time.Duration
}

func (b *refusingBackend) Now() time.Duration                { return b.now }
func (b *refusingBackend) Client(int) (BackendClient, error) { return b, nil }
func (b *refusingBackend) Wait(time.Duration) error          { return nil }

func (b *refusingBackend) Extend(Point) (*Grant, error) {
	b.now += b.perExtension
	return &Grant{Why: "refused"}, nil
}

func TestExtendBlamesOnlyAFailureThatNoTimeoutExplains(t *testing.T) {
	for name, test := range map[string]struct {
		ttl, perExtension time.Duration
		blames            bool
	}{
		"two quick refusals":    {ttl: longLease, perExtension: time.Millisecond, blames: true},
		"two slow refusals":     {ttl: longLease, perExtension: shortestTimeout / 2},
		"a lease that is short": {ttl: longLease / 2, perExtension: time.Millisecond},
	} {
		b := &refusingBackend{checkBackend: checkBackend{until: time.Minute}, perExtension: test.perExtension}
		s := NewScript(b, NewRecorder(b.Now, nil), Scenario{TTL: test.ttl}, Scheme{}, NoGuard)
		s.extends = true
		c := s.Client(1)
		c.Acquire()
		c.Extend()
		if inconclusive := s.Err() != nil; s.aborted != test.blames || inconclusive == test.blames {
			t.Errorf("%s: blamed %v, and the error is %v", name, s.aborted, s.Err())
		}
	}
}
