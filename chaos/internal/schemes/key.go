package schemes

import (
	"context"
	"fmt"
	"strconv"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/redlock"
)

// steps defines the operations of a scheme that stores the lock in a single key on one master.
// extend may be nil.
type steps struct {
	acquire, extend, release func(*key, context.Context) error
}

// oneKey returns the Open function for the scheme defined by s.
func oneKey(s steps) func(chaos.Env) (chaos.Locker, error) {
	return func(env chaos.Env) (chaos.Locker, error) { return keyClient{env, s}, nil }
}

type keyClient struct {
	env   chaos.Env
	steps steps
}

func (c keyClient) Acquire(ctx context.Context, name string) (chaos.Hold, error) {
	value, err := newValue(c.env)
	if err != nil {
		return nil, fmt.Errorf("acquire %q: %w", name, err)
	}
	k := &key{clock: c.env.Clock, env: c.env, steps: c.steps, name: name, value: value}
	if err := c.steps.acquire(k, ctx); err != nil {
		return nil, fmt.Errorf("acquire %q: %w", name, err)
	}
	return k, nil
}

// A key is the state of one attempt. It implements chaos.Hold.
type key struct {
	lease
	env         chaos.Env
	steps       steps
	name, value string
}

func (k *key) Token() redlock.Token { return 0 }

func (k *key) Extend(ctx context.Context) error {
	if k.steps.extend == nil {
		return nil
	}
	if err := k.steps.extend(k, ctx); err != nil {
		return fmt.Errorf("extend %q: %w", k.name, err)
	}
	return nil
}

func (k *key) Release(ctx context.Context) error {
	if err := k.steps.release(k, ctx); err != nil {
		return fmt.Errorf("release %q: %w", k.name, err)
	}
	return nil
}

// setnx sets the key without an expiry.
func (k *key) setnx(ctx context.Context) error {
	if err := k.change(ctx, redlock.ErrHeld, "SETNX", k.name, k.value); err != nil {
		return err
	}
	k.begin(forever)
	return nil
}

// set sets the key and its expiry in one command.
func (k *key) set(ctx context.Context) error {
	_, ok, err := k.env.Redis.Do(ctx, 0, "SET", k.name, k.value, "NX", "PX", k.milliseconds())
	switch {
	case err != nil:
		return err
	case !ok:
		return redlock.ErrHeld
	}
	k.begin(k.env.TTL)
	return nil
}

// pexpire extends the key regardless of its owner.
func (k *key) pexpire(ctx context.Context) error {
	if err := k.change(ctx, redlock.ErrExpired, "PEXPIRE", k.name, k.milliseconds()); err != nil {
		return err
	}
	k.begin(k.env.TTL)
	return nil
}

// del deletes the key regardless of its owner.
func (k *key) del(ctx context.Context) error {
	return k.change(ctx, redlock.ErrExpired, "DEL", k.name)
}

// change sends a command whose reply is the number of keys changed. If the reply is 0, it returns
// the error passed as unchanged.
func (k *key) change(ctx context.Context, unchanged error, command ...string) error {
	text, _, err := k.env.Redis.Do(ctx, 0, command...)
	if err == nil && text == "0" {
		return unchanged
	}
	return err
}

func (k *key) milliseconds() string { return strconv.FormatInt(k.env.TTL.Milliseconds(), 10) }
