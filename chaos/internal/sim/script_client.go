package sim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/workload"
)

// A scriptClient implements [chaos.BackendClient] for a scenario. Each step runs as a process on
// the client's host while the observer waits for it.
type scriptClient struct {
	*client
	backend  *backend
	at       chaos.Point                    // breakpoint at which to pause
	task     *task                          // most recent task
	workload *task                          // task running in the background
	lease    *task                          // task that acquired the lock; nil if not held
	sent     func() (chaos.Snapshot, error) // write held up in the network
}

// A task is a scenario step running on the client's host.
type task struct {
	hold    chaos.Hold
	loss    *chaos.Loss // loss of the lock; nil until the client notices it
	grant   *chaos.Grant
	writes  int
	done    bool
	stopped bool // paused at the breakpoint
}

// do starts a step and waits until it finishes or pauses at the breakpoint.
func (c *scriptClient) do(at chaos.Point, run func(*task)) (*task, error) {
	if err := c.start(at, run); err != nil {
		return nil, err
	}
	return c.task, c.wait(c.task)
}

func (c *scriptClient) start(at chaos.Point, run func(*task)) error {
	if c.host.crashed {
		return fmt.Errorf("client %s is dead", c.name)
	}
	t := &task{}
	c.at, c.task = at, t
	c.world.kernel.spawn(&c.host, 0, func() {
		run(t)
		t.done = true
		c.backend.notify()
	})
	return nil
}

func (c *scriptClient) wait(t *task) error {
	if !c.backend.await(maxStepTime, func() bool { return t.done || t.stopped }) {
		return fmt.Errorf("client %s did not finish a step", c.name)
	}
	return nil
}

// pass pauses the client if at is its breakpoint.
func (c *scriptClient) pass(at chaos.Point) {
	if c.at == at {
		c.at, c.task.stopped = "", true
		c.world.kernel.stop(&c.host)
		c.backend.notify()
		c.world.kernel.stall()
	}
}

func (c *scriptClient) Acquire(timeout time.Duration, at chaos.Point) (*chaos.Grant, error) {
	if err := c.startAcquire(timeout, at); err != nil {
		return nil, err
	}
	return c.AwaitAcquire()
}

func (c *scriptClient) StartAcquire() error { return c.startAcquire(0, "") }

func (c *scriptClient) AwaitAcquire() (*chaos.Grant, error) {
	err := c.wait(c.task)
	return c.task.grant, err
}

func (c *scriptClient) startAcquire(timeout time.Duration, at chaos.Point) error {
	return c.start(at, func(t *task) {
		t.hold, t.grant = c.TryAcquire(timeout, c.clock.rate, func(loss chaos.Loss) {
			t.loss = &loss
			c.backend.notify()
		})
		if t.hold != nil {
			c.lease = t
		}
	})
}

func (c *scriptClient) AwaitLoss(timeout time.Duration) (*chaos.Loss, error) {
	if c.lease == nil {
		return nil, errNoLock
	}
	c.backend.await(timeout, func() bool { return c.lease.loss != nil })
	return c.lease.loss, nil
}

var errNoLock = errors.New("the client has no lock")

// withLock runs a step that requires the client to hold the lock.
func (c *scriptClient) withLock(run func(chaos.Hold)) error {
	if c.lease == nil {
		return errNoLock
	}
	_, err := c.do("", func(*task) { run(c.lease.hold) })
	return err
}

func (c *scriptClient) Check() (remaining time.Duration, err error) {
	err = c.withLock(func(h chaos.Hold) { remaining = h.Remaining() })
	return remaining, err
}

func (c *scriptClient) Read() (found chaos.Snapshot, err error) {
	failed := c.withLock(func(h chaos.Hold) { found, err = c.Resource.Read(c.Credentials(h)) })
	return found, errors.Join(failed, err)
}

func (c *scriptClient) Write(base chaos.Snapshot, value int) (now chaos.Snapshot, err error) {
	failed := c.withLock(func(h chaos.Hold) {
		token, holder := c.Credentials(h)
		now, err = c.Resource.Write(token, holder, base, value)
	})
	return now, errors.Join(failed, err)
}

func (c *scriptClient) Extend(at chaos.Point) (*chaos.Grant, error) {
	if c.lease == nil {
		return nil, errNoLock
	}
	_, err := c.do(at, func(t *task) {
		c.pass(chaos.BeforeExtend)
		t.grant = c.Client.Extend(c.lease.hold, c.clock.rate)
	})
	return c.task.grant, err
}

// Release releases the lock, ignoring the scheme's error. The masters' state shows whether a late
// release deleted another client's lock.
func (c *scriptClient) Release(at chaos.Point) error {
	if c.lease == nil {
		return errNoLock
	}
	hold := c.lease.hold
	c.lease = nil
	t, err := c.do(at, func(*task) { hold.Release(context.Background()) })
	if err == nil && at != "" && !t.stopped {
		err = fmt.Errorf("client %s did not reach %s", c.name, at)
	}
	return err
}

// SendWrite leaves a write in flight until DeliverWrite. It arrives even if the client dies.
func (c *scriptClient) SendWrite(base chaos.Snapshot, value int) (string, error) {
	if c.lease == nil {
		return "", errNoLock
	}
	caller, sentAt := c.identity(c.Credentials(c.lease.hold)), c.world.kernel.now
	c.sent = func() (chaos.Snapshot, error) {
		c.world.tracePacket(Packet{Client: c.name, Sent: sentAt, Takes: c.world.kernel.now - sentAt})
		return c.world.register(0).Write(caller, base, value)
	}
	return "", nil
}

func (c *scriptClient) DeliverWrite() (chaos.Snapshot, error) {
	if c.sent == nil {
		return chaos.Snapshot{}, fmt.Errorf("client %s has not sent a write", c.name)
	}
	c.backend.Wait(latency)
	write := c.sent
	c.sent = nil
	return write()
}

// mayStillWrite reports whether the client has a write in flight, or is alive and either paused or
// still running its workload.
func (c *scriptClient) mayStillWrite() bool {
	works := c.workload != nil && !c.workload.done
	return c.sent != nil || !c.host.crashed && (works || c.host.paused > 0)
}

func (c *scriptClient) StartWorkload(kind chaos.Workload, times int, at chaos.Point) (string, error) {
	err := c.start(at, func(t *task) { t.writes, _ = c.Run(context.Background(), kind, times) })
	if err != nil {
		return "", err
	}
	c.workload = c.task
	if at != "" {
		err = c.wait(c.workload)
		if err == nil && !c.workload.stopped {
			err = fmt.Errorf("client %s's workload did not reach %s", c.name, at)
		}
	}
	return "", err
}

func (c *scriptClient) WaitWorkload() (writes int, err error) {
	err = c.wait(c.workload)
	return c.workload.writes, err
}

// A scriptHost is a [workload.Host] that lets the workload pause just before a write.
type scriptHost struct {
	caller
	client *scriptClient
}

func (h scriptHost) Think(chaos.Hold) error {
	h.client.Sleep(workload.ThinkTime)
	h.client.pass(chaos.BeforeWrite)
	return nil
}
