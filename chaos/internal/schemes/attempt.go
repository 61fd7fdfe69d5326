package schemes

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/quorum"
	"github.com/quorumlock/quorumlock/redlock"
)

// A plainClient sends the commands of the schemes that use the transport, but not package redlock.
type plainClient struct {
	env     chaos.Env
	masters *transport.Masters // shared by all locks, since each master has one request queue
}

func newPlainClient(env chaos.Env) plainClient {
	return plainClient{env, transport.NewMasters(env.Masters, env.Clock)}
}

// An attempt is a key with a random value, which a client tries to set on a majority of the masters.
type attempt struct {
	plainClient
	request transport.Request
	targets []int // masters that receive its extensions and its release
}

// newAttempt returns an attempt that targets all masters, and waits up to timeout for each.
func (c plainClient) newAttempt(name string, timeout time.Duration) (*attempt, error) {
	value, err := newValue(c.env)
	a := &attempt{plainClient: c, request: transport.Request{
		Name: name, Value: value, TTL: c.env.TTL, Timeout: timeout,
		Retention: c.env.TTL, // for the script's counter, which these schemes ignore
	}}
	for master := range c.env.Masters {
		a.targets = append(a.targets, master)
	}
	return a, err
}

// set asks one master for the lock.
func (a *attempt) set(ctx context.Context, master int) (ok bool, err error) {
	ctx, cancel := clock.WithTimeout(ctx, a.env.Clock, a.request.Timeout)
	defer cancel()
	ttl := strconv.FormatInt(a.request.TTL.Milliseconds(), 10)
	_, ok, err = a.env.Redis.Do(ctx, master, "SET", a.request.Name, a.request.Value, "NX", "PX", ttl)
	return ok, err
}

// checkMajority returns an error unless a majority granted the lock. errs has an error for each master
// that failed.
func (a *attempt) checkMajority(granted int, errs []error) error {
	switch n := len(a.env.Masters); {
	case granted >= quorum.Majority(n):
		return nil
	case n-len(errs) < quorum.Majority(n):
		return fmt.Errorf("%w: %d of %d masters failed; last error: %w", redlock.ErrNoQuorum, len(errs), n, errs[len(errs)-1])
	default:
		return fmt.Errorf("%w: %d of %d masters granted the lock", redlock.ErrHeld, granted, n)
	}
}

func (a *attempt) Token() redlock.Token { return 0 }

func (a *attempt) Release(ctx context.Context) error {
	a.env.Pass(chaos.BeforeDelete)
	return a.requireMajority(ctx, transport.OpRelease)
}

// requireMajority is like broadcast but returns an error unless a majority of the masters performed
// op.
func (a *attempt) requireMajority(ctx context.Context, op transport.Op) error {
	n := len(a.env.Masters)
	if done := a.broadcast(ctx, op); done < quorum.Majority(n) {
		return fmt.Errorf("%v %q: %w: only %d of %d masters had the lock",
			op, a.request.Name, redlock.ErrExpired, done, n)
	}
	return nil
}

// broadcast sends op to the targets and returns how many performed it. Their script releases or
// extends a key only if it still has the attempt's value.
func (a *attempt) broadcast(ctx context.Context, op transport.Op) (done int) {
	r := a.request
	r.Op = op
	for _, reply := range a.masters.Gather(ctx, r.Timeout, len(a.targets), func(i int, to transport.Receiver) {
		a.masters.SendTo(a.targets[i], &r, to)
	}) {
		if reply.Err == nil && reply.Status == transport.Done {
			done++
		}
	}
	return done
}
