package chaos

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// The harness does not know which commands an external lock program sends, so the steps in this
// file count its round trips and inspect the TTLs of its keys instead.

// A Call is a lock operation.
type Call string

// The lock operations.
const (
	CallAcquire Call = "acquire"
	CallExtend  Call = "extension"
	CallRelease Call = "release"
)

// A SteppedClient is a [BackendClient] whose calls can be interrupted after any round trip.
type SteppedClient interface {
	// Interrupt starts a call, lets the given number of round trips complete, and holds up further
	// requests until Continue. If the call returns first, held is false and grant is its result.
	Interrupt(call Call, roundTrips int) (held bool, grant *Grant, err error)

	// ReleaseLate releases the lock, but delays the first requests and immediately breaks their
	// connections. If the release returns without sending a request, delayed is false.
	ReleaseLate(delay time.Duration) (delayed bool, err error)
}

// An ExtendingClient is a [BackendClient] that can extend its lease in the background.
type ExtendingClient interface {
	StartExtend() error
	AwaitExtend() (*Grant, error)
}

// An observedClient is a [BackendClient] whose network traffic the harness can see.
type observedClient interface {
	BytesSent() int64 // total for all servers, including bytes lost in the network
}

// An ExpiringMaster is a [BackendMaster] that reports when the lock's key expires.
type ExpiringMaster interface {
	KeyTTL() (time.Duration, error) // 0 if none of the lock's keys expires within a few leases
}

// A KeyDroppingMaster is a [BackendMaster] that can delete the lock's key before it expires.
type KeyDroppingMaster interface {
	DropKey() (proof string, err error) // deletes the keys that [ExpiringMaster] reports on
}

// A failingMaster is a [BackendMaster] that can be made to reject all writes.
type failingMaster interface {
	FailWrites(fail bool) (proof string, err error)
}

// ErrNoExpiry indicates that a lock's keys do not expire on the masters, so a scenario cannot
// distinguish a held key from a free one.
var ErrNoExpiry = errors.New("the lock's keys do not expire with its lease")

var errRealOnly = errors.New("the step needs real clients and Redis masters")

// Interrupt starts a call, lets the given number of round trips complete, and holds up further
// requests until [Client.Resume]. It returns false if the call finishes first.
func (c *Client) Interrupt(call Call, roundTrips int) (held bool) {
	c.script.do(func() (err error) {
		stepped, ok := c.backend.(SteppedClient)
		if !ok {
			return errRealOnly
		}
		switch call {
		case CallAcquire:
			c.record(Event{Kind: Asked})
		case CallRelease:
			c.inside = false
			c.record(Event{Kind: Left})
		}
		var grant *Grant
		held, grant, err = stepped.Interrupt(call, roundTrips)
		if held {
			text := fmt.Sprintf("round trip %d of its %s is still in flight", roundTrips+1, call)
			c.record(Event{Kind: Said, Text: text})
		} else if err == nil && call == CallAcquire {
			c.recordResult(grant)
		}
		return err
	})
	return held
}

// Resume completes a call that was held up by [Client.Interrupt].
func (c *Client) Resume(call Call) {
	c.script.do(func() error {
		c.record(Event{Kind: Said, Text: fmt.Sprintf("the rest of its %s arrives", call)})
		grant, err := c.backend.Continue()
		if err == nil && call == CallAcquire {
			c.recordResult(grant)
		}
		return err
	})
}

// LeaveLate is like [Client.Leave], but the release arrives after the given delay. The client does
// not wait for it, because its connection breaks.
func (c *Client) LeaveLate(delay time.Duration) {
	c.whileInside(func() error {
		stepped, ok := c.backend.(SteppedClient)
		if !ok {
			return errRealOnly
		}
		c.inside = false
		c.record(Event{Kind: Left})
		delayed, err := stepped.ReleaseLate(delay)
		if delayed {
			text := fmt.Sprintf("its connection breaks, and its release will arrive after %v", delay)
			c.record(Event{Kind: Said, Text: text})
		}
		return err
	})
}

// Granted reports whether the client's last attempt was granted, even if with no time left.
func (c *Client) Granted() bool { return c.granted }

// Token returns the token from the client's last attempt, or 0 if there is none.
func (c *Client) Token() redlock.Token { return c.token }

// Until returns when the client expects its lease to expire, or 0 if the lease never expires.
func (c *Client) Until() time.Duration { return c.until }

// KeyTTL returns the remaining TTL of the lock's key on master, or 0 if the master has no key that
// expires within a few leases.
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

// MastersWithKey returns the masters on which [Script.KeyTTL] finds one of the lock's keys.
func (s *Script) MastersWithKey() []string {
	return slices.DeleteFunc(slices.Clone(s.masters), func(master string) bool { return s.KeyTTL(master) == 0 })
}

// MastersOf returns the masters that store the sole holder's key. The step fails unless they form a
// quorum and the holder's lease is still valid. MastersOf cannot tell who owns a key, so the script
// must ensure that no earlier attempt left one behind.
func (s *Script) MastersOf(holder *Client) (masters []string) {
	masters = s.MastersWithKey()
	s.Require(holder.InLease(), "client "+holder.name+"'s lease expired too early")
	if len(masters) == 0 {
		s.do(func() error { return ErrNoExpiry })
	}
	s.Require(len(masters) >= s.quorum, "only a minority of the masters has a key for client "+holder.name)
	return masters
}

// DropKey deletes the lock's key from the given masters, as if it had been set there first and had
// already expired.
func (s *Script) DropKey(masters ...string) {
	for _, name := range masters {
		s.onMaster(name, began(FaultDataLoss, "drop-key"), "loses the lock's key", func(m BackendMaster) (string, error) {
			dropping, ok := m.(KeyDroppingMaster)
			if !ok {
				return "", errRealOnly
			}
			return dropping.DropKey()
		})
	}
}

// FailWrites makes the given masters reject all writes or, if fail is false, accept them again.
func (s *Script) FailWrites(fail bool, masters ...string) {
	event, what := ended, "accepts writes again"
	if fail {
		event, what = began, "rejects every write with an error"
	}
	for _, name := range masters {
		s.failsWrites[name] = fail
		s.onMaster(name, event(FaultPartition, "fail-writes"), what, func(m BackendMaster) (string, error) {
			failing, ok := m.(failingMaster)
			if !ok {
				return "", errRealOnly
			}
			return failing.FailWrites(fail)
		})
	}
}

// TryNewClient is like [Script.NewClient], for use while masters are down. It returns nil if the
// client cannot start without them, or if the script has already stopped.
func (s *Script) TryNewClient() *Client {
	if !s.Running() {
		return nil
	}
	c := s.NewClient()
	if s.err != nil {
		s.err = nil
		s.Note("client %s did not start", c.name)
		return nil
	}
	return c
}

// LeaveAfter leaves the critical section, calls steps, and only then releases the lock. The steps
// can therefore delete the client's keys and let another client in without the lock being blamed.
func (c *Client) LeaveAfter(steps func()) {
	c.whileInside(func() error {
		c.inside = false
		c.record(Event{Kind: Left, Text: "it does not release the lock yet"})
		return nil
	})
	steps()
	c.script.do(func() error { return c.backend.Release("") })
}

// PauseInAcquire starts an attempt, runs the function before, and then pauses the client for the
// given duration. It reports whether the attempt finished after the pause.
func (c *Client) PauseInAcquire(before func(), pause time.Duration) (paused bool) {
	s := c.script
	c.beginCall(func() error {
		c.record(Event{Kind: Asked})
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
			c.recordResult(grant)
			paused = grant.At > continued
		}
		return err
	})
	return paused
}

// PauseInExtend leaves the critical section, starts an extension, runs the function before, pauses
// the client for the given duration, and finally releases the lock. It reports whether the
// extension claimed success with no time left on the lease.
func (c *Client) PauseInExtend(before func(), pause time.Duration) (tooLate bool) {
	s := c.script
	extending, ok := c.backend.(ExtendingClient)
	s.Require(ok, errRealOnly.Error())
	s.Require(c.inside, "client "+c.name+" has no lock to extend")
	c.LeaveAfter(func() {
		c.beginCall(func() error {
			c.record(Event{Kind: Said, Text: "begins an extension"})
			return extending.StartExtend()
		})
		before()
		c.Stop()
		s.Wait(pause)
		c.Continue()
		s.do(func() error {
			grant, err := extending.AwaitExtend()
			if tooLate = err == nil && grant.TooLate; tooLate {
				c.record(Event{Kind: Said, Text: "reports a successful extension, but no time remains"})
			}
			return err
		})
	})
	return tooLate
}

// beginCall starts a call and waits for the client to send its first request. Otherwise, on a busy
// machine, the client could be paused before the call rather than during it. The wait is limited to
// one lease, because a lock may return without sending anything.
func (c *Client) beginCall(start func() error) {
	s := c.script
	observed, ok := c.backend.(observedClient)
	if !ok {
		s.do(start)
		return
	}
	before := observed.BytesSent()
	end := s.Now() + s.TTL
	s.do(start)
	for s.Running() && observed.BytesSent() == before && s.Now() < end {
		s.Wait(time.Millisecond)
	}
}
