package live

import (
	"context"
	"errors"
	"fmt"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/external"
	"github.com/quorumlock/quorumlock/chaos/live/agent"
)

// ErrNeverGranted means that a lock program refused every attempt, and reported no error.
var ErrNeverGranted = errors.New("it did not get a free lock")

// Probe lets a lock program take a free lock, and release it. It returns the scheme with what that has shown: how many of the masters the
// lock uses, and whether it has a lease. It also returns whether the lock has fencing tokens.
func Probe(ctx context.Context, r Run) (scheme chaos.Scheme, tokens bool, err error) {
	scheme = r.Scheme
	err = measure(ctx, r, agent.Config{}, func(b *backend, c *agent.Client) error {
		before := c.Sent()
		grant, err := c.Acquire(10*measuredLease, "") // its first connections may be slow
		switch {
		case err != nil:
			return err
		case !grant.Granted && !grant.Quorum:
			return fmt.Errorf("%w: acquire: %w: %s", external.ErrProgram, ErrNeverGranted, grant.Why)
		case !grant.Granted:
			return fmt.Errorf("%w: acquire: it did not get a free lock: %s", external.ErrProgram, grant.Why)
		}
		tokens, scheme.NoLease = grant.Token != 0, grant.Until == 0
		if b.cluster != nil {
			return c.Release("")
		}
		if err := b.checkKeyNames(); err != nil {
			return err
		}
		err = errors.Join(c.Release(""), b.Wait(measuredLease/8)) // a lock may ask the last masters in the background
		// A scenario that stops one of the masters must stop one of these.
		scheme.Masters = 0
		for name, sent := range c.Sent() {
			if sent > before[name] {
				scheme.Masters++
			}
		}
		if err == nil && scheme.Masters == 0 {
			return fmt.Errorf("%w: acquire: it sent nothing to the masters", external.ErrProgram)
		}
		return err
	})
	return scheme, tokens, err
}

// checkKeyNames returns an error if a held lock has keys that the harness cannot find. If a second client gets the lock, then the keys
// are gone instead, and a scenario will name that mistake.
func (b *backend) checkKeyNames() error {
	if n, err := b.mastersWithKey(); n > 0 || err != nil {
		return err
	}
	// The first lease may end while a client starts, so two more clients ask.
	var clients [2]chaos.BackendClient
	for i := range clients {
		var err error
		if clients[i], err = b.Client(i + 2); err != nil {
			return err
		}
	}
	for _, c := range clients {
		grant, err := c.Acquire(b.run.Scenario.TTL/4, "")
		if err != nil {
			return err
		}
		if !grant.Granted {
			return fmt.Errorf("%w: acquire: no master has a key whose name contains %q", external.ErrProgram, b.lock())
		}
	}
	return nil
}
