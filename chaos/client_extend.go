package chaos

import (
	"cmp"
	"errors"
	"fmt"
	"time"
)

// ErrNoExtend indicates that a lock does not support extensions, so a scenario cannot test them.
var ErrNoExtend = errors.New("the lock does not extend a valid lease on request")

var refusesExtension = Mistake{
	What:     "a client could not extend a valid lease, although all masters were healthy and other extensions had succeeded",
	Mend:     "renew the key on every master whenever the lease is valid, and extend the lease if a majority renewed the key",
	Liveness: true,
}

// Bugs in which the result of an extension contradicts the remaining time reported afterward.
var (
	prolongsAfterFailure = Mistake{
		What: "an extension correctly failed, but the client lengthened its lease anyway",
		Mend: "update the lease's expiry only after an extension succeeds, so that remaining_ms does not grow after an error",
	}
	keepsEndAfterSuccess = Mistake{
		What:     "an extension succeeded, but the client did not lengthen its lease",
		Mend:     "report the new lease in remaining_ms after an extension, or reply with an error if the lock does not extend on request",
		Liveness: true,
	}
)

// longLease is a lease long enough that a correct lock's timeouts cannot explain a failed
// extension.
const longLease = 2 * time.Second

// shortestTimeout is the minimum time that a correct lock waits for a master.
const shortestTimeout = 50 * time.Millisecond

// Extend extends a valid lease. The step fails if the extension fails twice. If the lock is an
// external program that has extended other leases, the failure is reported as a [Mistake] instead,
// unless the lease was so short, or the calls so slow, that a timeout could explain it.
func (c *Client) Extend() {
	s := c.script
	c.whileInside(func() error {
		began := s.Now()
		grant, err := c.extend()
		// Retry once: the reply may have timed out, or it may be too soon for the key's expiry to
		// change.
		if err == nil && !grant.Granted {
			if err = s.backend.Wait(Rounding); err == nil {
				grant, err = c.extend()
			}
		}
		mayHaveTimedOut := s.Now()-began >= shortestTimeout
		switch {
		case err != nil && s.extends:
			return err
		case err != nil:
			return fmt.Errorf("%w: %w", ErrNoExtend, err)
		case grant.Granted:
			c.until = grant.Until
			c.record(Event{Kind: Said, Until: c.until, Text: "extends its lease in time"})
			return nil
		case !c.InLease():
			return fmt.Errorf("client %s's lease expired too early", c.name)
		case !s.extends:
			return fmt.Errorf("%w: %s", ErrNoExtend, grant.Why)
		case s.TTL < longLease, mayHaveTimedOut:
			return fmt.Errorf("client %s could not extend its lease: %s", c.name, grant.Why)
		}
		c.record(Event{Kind: Said, Text: "does not extend its lease: " + grant.Why})
		s.BlameIf(true, refusesExtension)
		return nil
	})
}

// extend requests an extension. On success, it notes that a lock program supports extensions. In a
// rule, it also checks the new lease against the masters, if the client is in its critical section.
func (c *Client) extend() (*Grant, error) {
	grant, err := c.backend.Extend("")
	if err == nil && grant.Granted {
		c.script.extends = c.script.program
		if c.inside {
			c.script.notePromise(grant.Until)
		}
	}
	return grant, err
}

// Extends reports whether the lock is an external program that has extended a lease, during or
// before this run.
func (s *Script) Extends() bool { return s.extends }

// TryExtend requests an extension that is allowed to fail. If it fails, the client leaves its
// critical section without releasing the lock.
func (c *Client) TryExtend() {
	c.whileInside(func() error {
		grant, err := c.extend()
		switch {
		case err != nil:
			return err
		case grant.Granted:
			c.until = grant.Until
			c.record(Event{Kind: Said, Until: c.until, Text: fmt.Sprintf("extends its lease until %.3f s", c.until.Seconds())})
		default:
			c.inside = false
			c.record(Event{At: grant.Began, Kind: Left, Text: "it cannot extend its lease: " + grant.Why})
		}
		return nil
	})
}

// Prolongs requests an extension, even outside the critical section, and reports whether the client
// now relies on a longer lease, regardless of what the extension returned. If the lock reports no
// expiry, Prolongs reports whether the extension succeeded.
func (c *Client) Prolongs() (longer bool) {
	s := c.script
	s.do(func() error {
		left, err := c.backend.Check()
		if err != nil {
			return err
		}
		// Read the clock after the reply for the old expiry, but before it for the new one, so that
		// a slow reply is not mistaken for a longer lease.
		oldEnd := s.Now() + left
		grant, err := c.extend()
		if err != nil {
			return err
		}
		longer = grant.Granted
		if c.until != 0 {
			asked := s.Now()
			left, err = c.backend.Check()
			longer = left > 0 && asked+left > oldEnd+Rounding
			if longer {
				c.until = asked + left
			}
		}
		text := "does not extend its lease: " + grant.Why
		c.contradiction = nil
		switch {
		case longer && grant.Granted:
			text = "extends its lease"
		case longer:
			text = "reports that its extension failed (" + grant.Why + "), but its remaining time has grown"
			c.contradiction = &prolongsAfterFailure
		case grant.Granted:
			text = "reports a successful extension, but its remaining time has not grown"
			c.contradiction = &keepsEndAfterSuccess
		}
		c.record(Event{Kind: Said, Until: c.until, Text: text})
		return err
	})
	return longer
}

// BlameExtensionIf is like [Script.BlameIf], for the last result of [Client.Prolongs]. If that
// extension returned the right result and only the remaining time was wrong, it reports that bug
// instead of m.
func (c *Client) BlameExtensionIf(seen bool, m Mistake) {
	c.script.BlameIf(seen, *cmp.Or(c.contradiction, &m))
}

// ExtendLate interrupts the client's work to extend its lease, and pauses the client before the
// request reaches any master. It then calls meanwhile and resumes the client. If the extension
// succeeds, the client carries on with the value it read earlier.
func (c *Client) ExtendLate(meanwhile func()) {
	s := c.script
	asked := s.Now()
	// If the lock has renewed itself, the pause must outlast even an extended lease.
	renewed := false
	s.do(func() error {
		remaining, err := c.backend.Check()
		if err != nil {
			return err
		}
		c.inside = false
		renewed = asked+remaining > c.until+s.TTL/10
		c.record(Event{Kind: Left, Text: "it keeps the lock, but will extend it before doing more work"})
		if _, err := c.backend.Extend(BeforeExtend); err != nil {
			return err
		}
		c.recordPause("is paused (SIGSTOP) before its extension reaches a master")
		if asked >= c.until {
			return fmt.Errorf("client %s's lease expired too early", c.name)
		}
		return nil
	})
	meanwhile()
	s.do(func() error {
		continued := s.Now()
		c.recordResume()
		grant, err := c.backend.Continue()
		if err == nil && !grant.Granted { // the reply may have timed out
			grant, err = c.backend.Extend("")
		}
		switch {
		case err != nil:
			return err
		case grant.At < continued:
			return fmt.Errorf("client %s extended its lease before it was paused", c.name)
		case grant.Granted:
			c.record(Event{At: grant.At, Kind: Said, Text: "EXTENDS a lock that it has lost"})
			c.recordResult(grant)
			c.hasSnapshot = true // keep the earlier read, which recordResult has discarded
		case grant.At >= asked+s.TTL && !renewed:
			return fmt.Errorf("client %s resumed so late that even an extended lease would have expired", c.name)
		default:
			c.record(Event{Kind: Said, Text: "cannot extend its lease, so it abandons its work: " + grant.Why})
		}
		return nil
	})
}
