package sim

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// This file models min-replicas-to-write and WAIT.

var errNoReplicas error = serverError("NOREPLICAS Not enough good replicas to write.")

// serverError implements redis.Error.
type serverError string

func (e serverError) Error() string { return string(e) }
func (serverError) RedisError()     {}

// refusesWrites reports whether m rejects writes because of min-replicas-to-write. Replication lag
// alone does not cause this: min-replicas-max-lag bounds the age of a replica's last message, not
// the age of its data.
func (m *master) refusesWrites() bool {
	if m.group == nil || m.group.MaxLag <= 0 {
		return false
	}
	return m.replication.refusesFrom <= m.kernel.now && m.kernel.now < m.replication.back
}

// do executes a Redis command.
func (m *master) do(command []string) (text string, ok bool, err error) {
	if m.refusesWrites() && command[0] != "GET" {
		return "", false, errNoReplicas
	}
	return m.store.Do(m.wall(), command...)
}

// replicatedAt returns when a write made at the given time reaches the replicas, assuming no
// further faults.
func (m *master) replicatedAt(written time.Duration) time.Duration {
	arrival := written + m.group.Lag
	if arrival < m.replication.lost {
		return arrival
	}
	return max(arrival, m.replication.back)
}

// connection implements [chaos.Connection].
type connection struct {
	link    *link
	master  *master // master that received the first command
	boots   int
	written time.Duration // when the master executed the latest command
}

func (c *client) connect() chaos.Connection { return &connection{link: &c.links[0]} }

func (c *connection) Close() error { return nil }

func (c *connection) Do(ctx context.Context, commands ...[]string) ([]string, error) {
	c.link.client.stepAndStall(commands[0][0])
	if commands[0][0] == "WAIT" {
		return c.wait(ctx, commands[0][2]) // WAIT numreplicas timeout
	}
	replies := make([]string, len(commands))
	return replies, c.call(ctx, func(m *master) (err error) {
		c.written = m.kernel.now
		for i := 0; i < len(commands) && err == nil; i++ {
			replies[i], _, err = m.do(commands[i])
		}
		return err
	})
}

// wait implements WAIT 1. It blocks before sending the request rather than on the master, which
// makes no difference to the client.
func (c *connection) wait(ctx context.Context, milliseconds string) ([]string, error) {
	timeout, err := strconv.Atoi(milliseconds)
	if err != nil {
		return nil, err
	}
	k := c.master.kernel
	replicated := func() bool { return c.master.replicatedAt(c.written) <= k.now }
	end := k.at(time.Duration(timeout) * time.Millisecond)
	for k.now < end && !replicated() && !c.broken() {
		delay := min(c.master.replicatedAt(c.written)-k.now, end-k.now, replicationTick/10)
		if err := k.sleep(ctx, delay, nil); err != nil {
			return nil, err
		}
	}
	replies := []string{"0"}
	return replies, c.call(ctx, func(*master) error {
		if replicated() {
			replies[0] = "2" // both replicas have the same lag
		}
		return nil
	})
}

// call runs do on the master, unless the connection is broken. The first call binds the connection
// to the current master.
func (c *connection) call(ctx context.Context, do func(*master) error) error {
	var err error
	failed := c.link.call(ctx, func() {
		if c.master == nil {
			c.master, c.boots = c.link.master, c.link.master.boots
		}
		if err = errBroken; !c.broken() {
			err = do(c.master)
		}
	})
	return cmp.Or(failed, err)
}

func (c *connection) broken() bool { return c.link.master != c.master || c.master.boots != c.boots }
