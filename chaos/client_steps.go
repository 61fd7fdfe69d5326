package chaos

import (
	"errors"
	"fmt"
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

// An ExpiringMaster is a [BackendMaster] that shows when the lock's key expires.
type ExpiringMaster interface {
	KeyTTL() (time.Duration, error) // 0 if no key of the lock expires within a few leases
}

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
	s.do(func() error {
		m, err := s.backend.Master(master)
		if err != nil {
			return err
		}
		expiring, ok := m.(ExpiringMaster)
		if !ok {
			return errRealOnly
		}
		ttl, err = expiring.KeyTTL()
		return err
	})
	return ttl
}
