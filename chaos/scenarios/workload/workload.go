// Package workload is plumbing of the chaos harness: it defines what a client does with its lock.
// The client acquires the lock, reads the resource, thinks, writes the next value, and releases.
//
// The clients of the simulation and the client processes on real masters both run this code, each with its own clock.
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

// Client uses a lock to change a resource.
type Client struct {
	Host     Host
	Clock    clock.Clock // the client's own
	Locker   chaos.Locker
	Lock     string        // its name
	TTL      time.Duration // its lease
	Resource Resource
	Polls    bool // it repeats single attempts, even if its locker can wait
}

// Host is the machine or process on which the client runs.
type Host interface {
	// Elapsed returns the time since the start of the run, by the clock of the observer.
	Elapsed() time.Duration
	// Random returns a random duration in [0, d).
	Random(d time.Duration) time.Duration
	// Think takes the client's time between its read and its write. If it returns an error, the client does not write.
	Think(chaos.Hold) error
}

// Resource is what the lock protects. If its guard refuses an operation, the error matches chaos.ErrStale.
type Resource interface {
	Read(redlock.Token) (chaos.Snapshot, error)
	Write(token redlock.Token, base chaos.Snapshot, value int) (chaos.Snapshot, error)
}

const (
	RetryDelay = 20 * time.Millisecond // between two attempts; the longest delay is twice as long
	ThinkTime  = 2 * time.Millisecond  // for hosts without a think time of their own; the longest is twice as long

	// shortestWait is the least time left for which a client waits. Package redlock refuses a wait of some microseconds as invalid.
	shortestWait = time.Millisecond
)

var (
	// ErrGaveUp means that a client could not get the lock for chaos.MaxWait leases.
	ErrGaveUp = errors.New("it gave up")

	errFinished = errors.New("the workload has no next value")
)

// Run updates the resource under the lock so many times, or until the workload has no next value. If ctx ends, Run returns after the
// current iteration. It returns the number of acknowledged writes.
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

// Acquire tries to take the lock until it succeeds or the timeout has passed. It tries at least once.
func (c *Client) Acquire(timeout time.Duration) (chaos.Hold, error) {
	for end := c.Host.Elapsed() + timeout; ; c.Sleep(RetryDelay) {
		hold, err := c.ask(end - c.Host.Elapsed())
		if err == nil || c.Host.Elapsed() >= end {
			return hold, err
		}
	}
}

// ask calls the locker once. A locker that waits returns early if the client's clock jumps forward, so Acquire may ask again.
func (c *Client) ask(timeout time.Duration) (chaos.Hold, error) {
	if waiter, ok := c.Locker.(chaos.Waiter); ok && timeout >= shortestWait && !c.Polls {
		return waiter.Wait(context.Background(), c.Lock, timeout)
	}
	return c.Locker.Acquire(context.Background(), c.Lock)
}

// Update reads the resource and writes the next value of the workload. A reader reads again instead. A holder without a slot has no value
// of its own, so it only takes its time.
func (c *Client) Update(hold chaos.Hold, kind chaos.Workload) error {
	share := chaos.ShareOf(hold)
	if share.Slot == chaos.NoSlot {
		return c.Host.Think(hold)
	}
	found, err := c.Resource.Read(hold.Token())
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
		_, err = c.Resource.Read(hold.Token())
		return err
	}
	_, err = c.Resource.Write(hold.Token(), found, next)
	return err
}

// Sleep waits for d to 2d by the client's clock.
func (c *Client) Sleep(d time.Duration) { c.Clock.Sleep(context.Background(), d+c.Host.Random(d)) }
