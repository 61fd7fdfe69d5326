// Package workload defines how a client uses its lock: it acquires the lock, reads the resource,
// waits for a think time, writes the next value and releases the lock. The package is an
// implementation detail of the chaos harness.
//
// Simulated clients and real client processes both run this code, each with its own clock.
package workload

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
)

// A Client updates a resource under a lock.
type Client struct {
	Host     Host
	Clock    clock.Clock // the client's own clock
	Locker   chaos.Locker
	Lock     string        // lock name
	TTL      time.Duration // lease duration
	Resource Resource
	Polls    bool // retry single attempts even if Locker is a chaos.Waiter
	Bare     bool // send tokens without their holders
}

// A Host is the machine or process that a client runs on. If it has a method NewMark, the client
// calls that after each grant; see [chaos.GuardMark].
type Host interface {
	// Elapsed returns the time since the start of the run, on the observer's clock.
	Elapsed() time.Duration
	// Random returns a random duration in [0, d).
	Random(d time.Duration) time.Duration
	// Think simulates the work between the client's read and its write. If it returns an error, the
	// client does not write.
	Think(chaos.Hold) error
}

// A Resource is what the lock protects. If its guard refuses an operation, the error matches
// [chaos.ErrStale].
type Resource interface {
	Read(token redlock.Token, holder string) (chaos.Snapshot, error)
	Write(token redlock.Token, holder string, base chaos.Snapshot, value int) (chaos.Snapshot, error)
}

const (
	// RetryDelay is the minimum delay between attempts. The maximum is twice as long.
	RetryDelay = 20 * time.Millisecond
	// ThinkTime is the minimum think time for hosts that do not define their own. The maximum is
	// twice as long.
	ThinkTime = 2 * time.Millisecond

	// shortestWait is the smallest timeout for which a client waits. Package redlock rejects a wait
	// of a few microseconds as invalid.
	shortestWait = time.Millisecond
)

var (
	// ErrGaveUp indicates that a client could not get the lock within [chaos.MaxWait] leases.
	ErrGaveUp = errors.New("it gave up")

	errFinished = errors.New("the workload has no next value")
)

// Run updates the resource under the lock the given number of times, or until the workload runs out
// of values, and returns the number of acknowledged writes. An iteration that the guard refuses is
// not repeated. Run stops at any other error, such as [ErrGaveUp]. If ctx is done, Run returns
// after the current iteration.
func (c *Client) Run(ctx context.Context, kind chaos.Workload, times int) (writes int, err error) {
	for n := 0; n < times && ctx.Err() == nil; n++ {
		hold, err := c.Acquire(chaos.MaxWait * c.TTL)
		if err != nil {
			return writes, fmt.Errorf("%w: %s", ErrGaveUp, chaos.Reason(err))
		}
		err = c.Update(hold, kind)
		hold.Release(context.Background())
		switch {
		case err == nil:
			writes++
		case errors.Is(err, errFinished):
			return writes, nil
		case !errors.Is(err, chaos.ErrStale):
			return writes, err
		}
	}
	return writes, nil
}

// Acquire tries to acquire the lock until it succeeds or the timeout elapses. It makes at least one
// attempt.
func (c *Client) Acquire(timeout time.Duration) (chaos.Hold, error) {
	for end := c.Host.Elapsed() + timeout; ; c.Sleep(RetryDelay) {
		hold, err := c.ask(end - c.Host.Elapsed())
		if host, ok := c.Host.(interface{ NewMark() }); ok && err == nil {
			host.NewMark()
		}
		if err == nil || c.Host.Elapsed() >= end {
			return hold, err
		}
	}
}

// ask calls the locker once. A Waiter returns early if the client's clock jumps forward, so Acquire
// may have to call it again.
func (c *Client) ask(timeout time.Duration) (chaos.Hold, error) {
	if waiter, ok := c.Locker.(chaos.Waiter); ok && timeout >= shortestWait && !c.Polls {
		return waiter.Wait(context.Background(), c.Lock, timeout)
	}
	return c.Locker.Acquire(context.Background(), c.Lock)
}

// Update reads the resource and writes the workload's next value. A reader reads a second time
// instead of writing. A holder without a slot has no value of its own, so it only calls Think.
func (c *Client) Update(hold chaos.Hold, kind chaos.Workload) error {
	share := chaos.ShareOf(hold)
	if share.Slot == chaos.NoSlot {
		return c.Host.Think(hold)
	}
	token, holder := c.Credentials(hold)
	found, err := c.Resource.Read(token, holder)
	if err != nil {
		return err
	}
	next, more := kind.Next(found.Value)
	if !more {
		return errFinished
	}
	if err := c.Host.Think(hold); err != nil {
		return err
	}
	if share.Reader {
		_, err = c.Resource.Read(token, holder)
		return err
	}
	_, err = c.Resource.Write(token, holder, found, next)
	return err
}

// Credentials returns the token and the holder that the client sends to the resource.
func (c *Client) Credentials(hold chaos.Hold) (token redlock.Token, holder string) {
	if c.Bare {
		return hold.Token(), ""
	}
	return hold.Token(), chaos.HolderOf(hold)
}

// Sleep sleeps for a random time between d and 2d, on the client's clock.
func (c *Client) Sleep(d time.Duration) { c.Clock.Sleep(context.Background(), d+c.Host.Random(d)) }
