package live

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/external"
	"github.com/quorumlock/quorumlock/chaos/internal/live/agent"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
)

// ErrNeverGranted indicates that a lock program refused every attempt without reporting an error.
var ErrNeverGranted = errors.New("it did not get a free lock")

// ErrOtherMasters indicates that a lock program grants the lock without a majority of the masters
// it uses.
var ErrOtherMasters = errors.New("it got the lock from some masters, and from others when those were down, so two clients can both get it")

// Probe inspects an external lock program by having it acquire and release a free lock. It returns
// r.Scheme, updated with the number of masters the lock uses and whether it has a lease, and
// reports whether the lock issues fencing tokens. For a non-Redis lock, the number of servers is
// left unchanged.
func Probe(ctx context.Context, r Run) (scheme chaos.Scheme, tokens bool, err error) {
	r.Scenario = chaos.Scenario{Name: "probe", TTL: measuredLease}
	return probe(ctx, r)
}

// ProbeUnknown is like [Probe] but also handles locks that use some masters only as fallbacks for
// others, and finds out whether a Redis lock can extend its lease. As with a rule (see
// [chaos.Scenario]), a single timeout can hide an unsafe fallback. Most programs scale their
// timeouts with the lease, so this probe uses a long lease.
func ProbeUnknown(ctx context.Context, r Run) (scheme chaos.Scheme, tokens bool, err error) {
	r.Scenario = chaos.Scenario{Name: "probe", TTL: 8 * measuredLease, Rule: true}
	return probe(ctx, r)
}

// probe exercises an external lock to discover its capabilities. It returns r.Scheme updated with
// the findings, and reports whether the lock issues tokens.
func probe(ctx context.Context, r Run) (scheme chaos.Scheme, tokens bool, err error) {
	scheme = r.Scheme
	err = measureUntilReached(ctx, r, agent.Config{}, func(b *backend, c *agent.Client) error {
		before := c.Sent()
		grant, err := c.Acquire(10*measuredLease, "") // the first connections may be slow
		switch {
		case err != nil:
			return err
		// grant.Quorum is set if the program reported an error rather than a refusal.
		case !grant.Granted && !grant.Quorum:
			return fmt.Errorf("%w: acquire: %w: %s", external.ErrProgram, ErrNeverGranted, grant.Why)
		case !grant.Granted:
			return fmt.Errorf("%w: acquire: it did not get a free lock: %s", external.ErrProgram, grant.Why)
		}
		tokens = grant.Token != 0
		scheme.NoLease = grant.Until == 0
		if b.cluster != nil {
			return c.Release("")
		}
		if err := b.checkKeyNames(); err != nil {
			return err
		}
		// Wait briefly, because a lock may contact the remaining masters in the background.
		err = errors.Join(c.Release(""), b.Wait(measuredLease/8))
		// A scenario that takes down a master must pick one that the lock actually uses.
		used := contactedSince(c, before)
		if r.Scenario.Rule {
			scheme.Extends = b.extends()
		}
		scheme.Masters = len(used)
		if err != nil {
			return err
		}
		switch {
		case len(used) == 0:
			err = fmt.Errorf("%w: acquire: it sent nothing to the masters", external.ErrProgram)
		case len(used) < len(b.masters) && r.Scenario.Rule:
			used, err = b.withFallbacks(c, used)
			scheme.Masters = len(used)
		}
		return err
	})
	if errors.Is(err, chaos.ErrNoReply) { // a program that passes the probe does flush
		err = fmt.Errorf("%w\nCheck that the program flushes its standard output after each reply", err)
	}
	return scheme, tokens, err
}

// extends reports whether a new client can extend its lease. It ignores errors, because a program
// that does not support extension may exit on that request.
func (b *backend) extends() bool {
	// Clients 1 to 6 belong to the other steps of the probe.
	c, err := b.startClient(7, agent.Config{})
	if err != nil {
		return false
	}
	grant, err := c.Acquire(measuredLease, "")
	if err != nil || !grant.Granted {
		return false
	}
	defer c.Release("")
	for range 2 { // a timeout may hide a reply
		b.Wait(chaos.Rounding) // so that the key's expiry changes
		if grant, err = c.Extend(""); err == nil && grant.Granted {
			return true
		}
	}
	return false
}

// contactedSince returns the masters that c has contacted since the given c.Sent snapshot.
func contactedSince(c *agent.Client, before map[string]int64) (names []string) {
	for name, sent := range c.Sent() {
		if sent > before[name] {
			names = append(names, name)
		}
	}
	return names
}

// withFallbacks returns first plus any masters that the lock contacts only when those in first
// refuse it or are down. It also tries new clients, because a program may choose its masters at
// startup. It kills the masters in first, unless they are externally managed. If the others then
// grant the lock, the error wraps ErrOtherMasters.
func (b *backend) withFallbacks(holder *agent.Client, first []string) (all []string, err error) {
	all = slices.Clone(first)
	// ask ignores errors, because a program may fail when its masters are down. Reporting that is
	// left to the scenarios.
	ask := func(c *agent.Client) (grantedByOthers bool) {
		before := c.Sent()
		grant, err := c.Acquire(0, "")
		others := slices.DeleteFunc(contactedSince(c, before), func(name string) bool {
			return slices.Contains(first, name)
		})
		all = slices.Compact(slices.Sorted(slices.Values(append(all, others...))))
		if err != nil || !grant.Granted {
			return false
		}
		c.Release("")
		return len(others) > 0
	}
	rival, err := b.startClient(4, agent.Config{})
	if err == nil {
		// The grant does not matter: if the release left keys behind, they block the rival too.
		_, err = holder.Acquire(measuredLease, "")
	}
	if err != nil {
		return nil, err
	}
	ask(rival)
	for _, m := range b.masters {
		if !slices.Contains(first, m.name) {
			continue
		}
		if _, err := m.Kill(); errors.Is(err, masters.ErrUnsupported) {
			return all, nil // the masters are externally managed
		} else if err != nil {
			return nil, err
		}
	}
	found := ask(rival)
	for number := 5; number <= 6 && !found; number++ {
		c, err := b.startClient(number, agent.Config{})
		found = err == nil && ask(c)
	}
	if found {
		return nil, fmt.Errorf("%w: acquire: %w", external.ErrProgram, ErrOtherMasters)
	}
	return all, context.Cause(b.ctx)
}

// checkKeyNames returns an error if the lock is held under keys that the harness cannot find. If
// other clients can acquire the lock, the keys are missing rather than misnamed, and a scenario
// will report that bug.
func (b *backend) checkKeyNames() error {
	if n, err := b.mastersWithKey(); n > 0 || err != nil {
		return err
	}
	// Use two more clients, because the first lease may expire while a client is starting.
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
