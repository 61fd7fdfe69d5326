package chaos

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// The harness does not know the commands of a lock program. So it counts the program's round trips, and looks at the expiry of its keys.

// A Call is an operation of a lock.
type Call string

// The calls.
const (
	CallAcquire Call = "acquire"
	CallExtend  Call = "extension"
	CallRelease Call = "release"
)

// A SteppedClient is a [BackendClient] whose calls can be interrupted after any round trip.
type SteppedClient interface {
	// Interrupt starts a call and delivers so many round trips. The network then holds the client's requests until Continue. If the
	// call ends first, held is false, and grant is its result.
	Interrupt(call Call, roundTrips int) (held bool, grant *Grant, err error)

	// ReleaseLate releases the lock. The first requests of the release arrive so much later, and their connections break at once. If the
	// release ends before it has sent a request, delayed is false.
	ReleaseLate(delay time.Duration) (delayed bool, err error)
}

// An ExtendingClient is a [BackendClient] that can extend its lease beside the next steps.
type ExtendingClient interface {
	StartExtend() error
	AwaitExtend() (*Grant, error)
}

// An observedClient is a [BackendClient] whose network traffic the harness can see.
type observedClient interface {
	BytesSent() int64 // to all servers, including the bytes that the network has lost
}

// An ExpiringMaster is a [BackendMaster] that shows when the lock's key expires.
type ExpiringMaster interface {
	KeyTTL() (time.Duration, error) // 0 if no key of the lock expires within a few leases
}

// A KeyDroppingMaster is a [BackendMaster] on which the lock's key can end before its time.
type KeyDroppingMaster interface {
	DropKey() (proof string, err error) // deletes the keys that [ExpiringMaster] shows
}

// A failingMaster is a [BackendMaster] that can answer each write with an error.
type failingMaster interface {
	FailWrites(fail bool) (proof string, err error)
}

// ErrNoExpiry means that the masters do not expire the keys of a lock, so a scenario cannot tell a held key from a free one.
var ErrNoExpiry = errors.New("the keys of the lock do not expire with its lease")

var errRealOnly = errors.New("the step needs real clients and Redis masters")

// Interrupt starts a call, and lets the network hold the client's requests after so many round trips, until Resume. It returns false if
// the call has ended before.
func (c *Client) Interrupt(call Call, roundTrips int) (held bool) {
	c.script.do(func() (err error) {
		stepped, ok := c.backend.(SteppedClient)
		if !ok {
			return errRealOnly
		}
		switch call {
		case CallAcquire:
			c.saw(Event{Kind: Asked})
		case CallRelease:
			c.inside = false
			c.saw(Event{Kind: Left})
		}
		var grant *Grant
		held, grant, err = stepped.Interrupt(call, roundTrips)
		if held {
			c.saw(Event{Kind: Said, Text: fmt.Sprintf("round trip %d of its %s is still in the network", roundTrips+1, call)})
		} else if err == nil && call == CallAcquire {
			c.sawResult(grant)
		}
		return err
	})
	return held
}

// Resume lets the call of Interrupt end.
func (c *Client) Resume(call Call) {
	c.script.do(func() error {
		c.saw(Event{Kind: Said, Text: fmt.Sprintf("the rest of its %s arrives", call)})
		grant, err := c.backend.Continue()
		if err == nil && call == CallAcquire {
			c.sawResult(grant)
		}
		return err
	})
}

// LeaveLate is Leave with a release that arrives after a delay. The client does not wait for it, because its connection breaks.
func (c *Client) LeaveLate(delay time.Duration) {
	c.whileInside(func() error {
		stepped, ok := c.backend.(SteppedClient)
		if !ok {
			return errRealOnly
		}
		c.inside = false
		c.saw(Event{Kind: Left})
		delayed, err := stepped.ReleaseLate(delay)
		if delayed {
			c.saw(Event{Kind: Said, Text: fmt.Sprintf("its connection breaks, and its release will arrive after %v", delay)})
		}
		return err
	})
}

// Granted reports whether the lock granted the client's last attempt, even if no time remained.
func (c *Client) Granted() bool { return c.granted }

// Token returns the token that the client's last attempt was granted, or 0.
func (c *Client) Token() redlock.Token { return c.token }

// Until returns the end of the client's lease by its own account, or 0 if the lease does not end.
func (c *Client) Until() time.Duration { return c.until }

// KeyTTL returns how long a master will keep the lock's key. It returns 0 if the master has no key that expires within a few leases.
func (s *Script) KeyTTL(master string) (ttl time.Duration) {
	s.do(func() (err error) {
		ttl, err = s.keyTTL(master)
		return err
	})
	return ttl
}

func (s *Script) keyTTL(master string) (time.Duration, error) {
	m, err := s.backend.Master(master)
	if err != nil {
		return 0, err
	}
	expiring, ok := m.(ExpiringMaster)
	if !ok {
		return 0, errRealOnly
	}
	return expiring.KeyTTL()
}

// MastersWithKey returns the masters that have a key of the lock, as KeyTTL sees it.
func (s *Script) MastersWithKey() []string {
	return slices.DeleteFunc(slices.Clone(s.masters), func(master string) bool { return s.KeyTTL(master) == 0 })
}

// MastersOf returns the masters that have the key of the only holder. The step fails unless they are a majority. It cannot tell whose
// key a master has, so the script must make sure that no earlier attempt has left one.
func (s *Script) MastersOf(holder *Client) (masters []string) {
	masters = s.MastersWithKey()
	s.Require(holder.InLease(), "the lease of client "+holder.name+" has ended too early")
	if len(masters) == 0 {
		s.do(func() error { return ErrNoExpiry })
	}
	s.Require(len(masters) >= s.quorum, "only a minority has the key of client "+holder.name)
	return masters
}

// DropKey ends the lock's key on some masters, as if it had been set earlier there than on the others.
func (s *Script) DropKey(masters ...string) {
	for _, name := range masters {
		s.onMaster(name, Began, FaultDataLoss, "loses the lock's key", func(m BackendMaster) (string, error) {
			dropping, ok := m.(KeyDroppingMaster)
			if !ok {
				return "", errRealOnly
			}
			return dropping.DropKey()
		})
	}
}

// FailWrites lets masters answer each write with an error, or ends that fault.
func (s *Script) FailWrites(fail bool, masters ...string) {
	kind, what := Ended, "accepts writes again"
	if fail {
		kind, what = Began, "answers each write with an error"
	}
	for _, name := range masters {
		s.onMaster(name, kind, FaultPartition, what, func(m BackendMaster) (string, error) {
			failing, ok := m.(failingMaster)
			if !ok {
				return "", errRealOnly
			}
			return failing.FailWrites(fail)
		})
	}
}

// TryNewClient is NewClient while masters are down. It returns nil if the lock does not start without them.
func (s *Script) TryNewClient() *Client {
	if !s.Running() {
		return nil
	}
	c := s.NewClient()
	if s.err != nil {
		s.err = nil
		s.Note("client %s does not start", c.name)
		return nil
	}
	return c
}

// LeaveAfter leaves the critical section at once, and releases the lock after some steps. So these steps may take the client's keys away,
// and another client may get the lock without a mistake.
func (c *Client) LeaveAfter(steps func()) {
	c.whileInside(func() error {
		c.inside = false
		c.saw(Event{Kind: Left, Text: "it does not release the lock yet"})
		return nil
	})
	steps()
	c.script.do(func() error { return c.backend.Release("") })
}

// PauseInAcquire begins an attempt, stops the client after some steps, and continues it after a pause. It reports whether the attempt
// ended after the pause.
func (c *Client) PauseInAcquire(before func(), pause time.Duration) (paused bool) {
	s := c.script
	c.beginCall(func() error {
		c.saw(Event{Kind: Asked})
		return c.backend.StartAcquire()
	})
	before()
	c.Stop()
	s.Wait(pause)
	continued := s.Now()
	c.Continue()
	s.do(func() error {
		grant, err := c.backend.AwaitAcquire()
		if err == nil {
			c.sawResult(grant)
			paused = grant.At > continued
		}
		return err
	})
	return paused
}

// PauseInExtend leaves the critical section, begins an extension, stops the client after some steps, and continues it after a pause. It
// reports whether the lock then called the extension a success although no time remained. At the end, the client releases the lock.
func (c *Client) PauseInExtend(before func(), pause time.Duration) (tooLate bool) {
	s := c.script
	extending, ok := c.backend.(ExtendingClient)
	s.Require(ok, errRealOnly.Error())
	s.Require(c.inside, "client "+c.name+" has no lock to extend")
	c.LeaveAfter(func() {
		c.beginCall(func() error {
			c.saw(Event{Kind: Said, Text: "begins an extension"})
			return extending.StartExtend()
		})
		before()
		c.Stop()
		s.Wait(pause)
		c.Continue()
		s.do(func() error {
			grant, err := extending.AwaitExtend()
			if tooLate = err == nil && grant.TooLate; tooLate {
				c.saw(Event{Kind: Said, Text: "reports a successful extension, but no time remains"})
			}
			return err
		})
	})
	return tooLate
}

// beginCall starts a call, and waits until the client has sent its first request. Otherwise a client
// that a busy machine delays would be paused before its call, and not during it. A lock may also
// answer without a request, so the wait ends after a lease.
func (c *Client) beginCall(start func() error) {
	s := c.script
	observed, ok := c.backend.(observedClient)
	if !ok {
		s.do(start)
		return
	}
	before, end := observed.BytesSent(), s.Now()+s.TTL
	s.do(start)
	for s.Running() && observed.BytesSent() == before && s.Now() < end {
		s.Wait(time.Millisecond)
	}
}
