package transport

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/misconfig"
	"github.com/quorumlock/quorumlock/internal/rejoin"
)

// A connection is a single connection that a [worker] has borrowed from a *redis.Client's pool.
// go-redis never replaces it, so all of its replies come from the same server.
//
// It also installs itself as the innermost go-redis hook, so that application hooks see plain
// commands and only go-redis sees the [scriptCall] wrapper.
type connection struct {
	noHook

	// inspection records which server the master's host name is expected to reach, and its mode.
	inspection *inspection

	// wire is go-redis's handle for the connection.
	wire *redis.Conn

	// direct sends a command, bypassing all hooks.
	direct redis.ProcessHook

	// hooked is true once AddHook has returned. Any hook chain that go-redis builds after that is
	// for a handshake.
	hooked bool

	// timeout is the master timeout that the connection was borrowed with. A batch with a longer
	// timeout must borrow again.
	timeout time.Duration

	// taken is when the connection was borrowed.
	taken time.Time

	// keep is true if the worker may keep the connection for its next batch.
	keep bool

	// call is the wrapper for a single command. Reusing it saves an allocation.
	call scriptCall

	// piggybacked holds the script calls that identify appends to its pipeline. They have already
	// been through the application's hooks.
	piggybacked []redis.Cmder

	// handshake records the outcome of the connection's HELLO.
	handshake handshake

	// lender is the client whose pool the connection came from.
	lender *redis.Client

	// before is a snapshot of the pool's statistics from just before the connection was borrowed.
	// isNew uses it to tell whether the pool has dialed since.
	before *redis.PoolStats

	// probeEpoch is the value of endpoint.probeEpoch when this connection finished its last batch.
	probeEpoch int64

	// identified is true once identify has accepted the server, even if the server refused to
	// report its run_id.
	identified bool

	// server is the server at the other end. It is valid once identified is true.
	server Server

	// reports describes that server, and report points to the one that applies to the current batch.
	// report is nil if the server refuses INFO.
	reports serverReports
	report  *rejoin.Report

	// standalone is true if that server has reported that it is standalone; see mode.go.
	standalone bool
}

// takeConnection sets w.conn for the current batch, reusing the existing connection if it is still
// suitable and borrowing one from the pool otherwise. It leaves w.conn nil if the client cannot
// lend connections. It does not dial; go-redis does that on the first command.
func (w *worker) takeConnection() {
	if c := w.conn; c != nil {
		waitsLongEnough := c.timeout >= w.timeout
		recent := w.lastAttempt.Sub(c.taken) < keepTime
		if waitsLongEnough && recent && !w.suspect(c) {
			return
		}
	}
	w.returnConnection()
	client := w.lender()
	if client == nil {
		return
	}
	stats := client.PoolStats()
	c := &connection{
		inspection: &w.inspection,
		// This timeout bounds the wait for one reply, which not even Close can interrupt.
		wire:    client.WithTimeout(min(w.gracePeriod, 2*w.timeout)).Conn(),
		timeout: w.timeout, taken: w.lastAttempt, call: scriptCall{late: &w.late},
		keep: roomIn(client, stats) > 0, lender: client, before: stats,
	}
	c.wire.AddHook(c)
	c.hooked = true
	w.conn = c
	w.taken.Add(1)
}

// isNew reports whether the pool dialed this connection after the worker asked for one.
//
// Observing the handshake is not enough, because go-redis defers it until a connection is first
// used, and an unused connection may be old: the pool dials ahead to satisfy MinIdleConns, and also
// keeps connections whose dial completed after the caller gave up.
func (c *connection) isNew() bool {
	if !c.handshake.begun.Load() {
		return false
	}
	if c.before.IdleConns == 0 {
		return true
	}
	// The pool also dials if it finds its idle connections closed. If it maintains spares, though,
	// the dial may have been for the application.
	return c.lender.Options().MinIdleConns == 0 && c.lender.PoolStats().Misses != c.before.Misses
}

// returnConnection gives the connection back to the pool, which closes it if it has failed.
func (w *worker) returnConnection() {
	if w.conn != nil {
		// After a timeout, [probeIdle] tests only the idle connections. It missed this one, which
		// was borrowed at the time.
		if w.suspect(w.conn) {
			w.conn.discard(w.ctx)
		}
		w.conn.wire.Close()
		w.conn = nil
		w.taken.Add(-1)
	}
}

// suspect reports whether c may be dead, because a batch on another connection has timed out since
// c was last used.
func (e *endpoint) suspect(c *connection) bool { return c.probeEpoch != e.probeEpoch.Load() }

// discard ensures that the pool closes the connection when it is returned. go-redis has no API for
// this, but it does close a connection after failing to encode a command, so discard sends one that
// cannot be encoded.
func (c *connection) discard(ctx context.Context) {
	c.keep = false
	c.direct(ctx, noRetry{redis.NewCmd(ctx, "ping", struct{}{})})
}

// Discard ensures that a borrowed connection is closed rather than reused when it is returned to
// the pool. It is invisible to the application's hooks.
func Discard(ctx context.Context, wire *redis.Conn) {
	c := &connection{wire: wire, identified: true}
	wire.AddHook(c)
	c.discard(ctx)
}

// ProcessHook implements redis.Hook. It wraps each command in a [scriptCall] and pipelines the
// first one with a query for the server's run_id.
func (c *connection) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	if c.hooked {
		return handshakeHook{seen: &c.handshake}.ProcessHook(next)
	}
	c.direct = next
	return func(ctx context.Context, cmd redis.Cmder) error {
		if !c.identified {
			return c.identify(ctx, []redis.Cmder{cmd})
		}
		c.call.Cmder = cmd
		return next(ctx, &c.call)
	}
}

// ProcessPipelineHook implements redis.Hook. It is the pipeline counterpart of ProcessHook.
func (c *connection) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	if c.hooked {
		return func(ctx context.Context, handshake []redis.Cmder) error {
			// Report ctx.Err, or go-redis would proceed to send an abandoned batch.
			return cmp.Or(next(ctx, handshake), ctx.Err())
		}
	}
	return func(ctx context.Context, cmds []redis.Cmder) error {
		if !c.identified && c.piggybacked == nil {
			return c.identify(ctx, cmds)
		}
		var calls []redis.Cmder
		for _, cmd := range slices.Concat(cmds, c.piggybacked) {
			calls = append(calls, &scriptCall{noRetry{cmd}, c.call.late})
		}
		return next(ctx, calls)
	}
}

// identify sends the connection's first script calls and queries the server's run_id, mode, role and
// report in the same round trip. It fails all the calls if the server is a replica, if the host name
// now points to a different server, or if the query fails. A server that merely forbids or lacks
// INFO is accepted, and its run_id stays unknown. identify returns the first error among the calls.
func (c *connection) identify(ctx context.Context, cmds []redis.Cmder) error {
	pipe := c.wire.Pipeline()
	info := pipe.Info(ctx) // before Redis 7.0, INFO cannot name several sections
	c.piggybacked = cmds
	_, err := pipe.Exec(ctx)
	c.piggybacked = nil
	refusesInfo := !noConnection(info.Err()) && info.Err() != nil && CauseOf(info.Err()) != CauseRefusesWrites
	// A replica may accept writes, but its master would never see them.
	replica := strings.Contains(info.Val(), "\nrole:slave")
	server := serverOf(infoField(info.Val(), "run_id"))
	moved := !replica && c.hostMoved(ctx, server, info.Val())
	if replica {
		err = scriptError(replicaText)
	} else if moved {
		err = errMoved
	} else if CauseOf(info.Err()) == CauseNoPassword {
		// Before a login, the server closes the connection at a long command, which hides the cause.
		err = info.Err()
	}
	infoFailed := err != nil && info.Val() == "" && !refusesInfo
	if replica || moved || infoFailed {
		for _, cmd := range cmds {
			cmd.SetErr(err)
		}
		return err
	}
	c.identified, c.server, c.standalone = true, server, isStandalone(info.Val())
	c.inspection.standalone.Store(c.standalone)
	if info.Val() != "" {
		c.reports, c.report = parseReports(info.Val(), false), &c.reports.fresh
	}
	c.inspection.neverEvicts.Store(!c.reports.fresh.MayEvict)
	for _, cmd := range cmds {
		if err := cmd.Err(); err != nil {
			return err
		}
	}
	return nil
}

// WithTimeout returns a copy of client that shares its pool and hooks but waits at most timeout for
// each reply. The copy also returns a specific error if the server has reached its connection
// limit or is in protected mode.
func WithTimeout(client *redis.Client, timeout time.Duration) *redis.Client {
	client = client.WithTimeout(timeout)
	client.AddHook(handshakeHook{seen: new(handshake)})
	return client
}

// A handshakeHook observes HELLO, the first command on a connection. A server at its connection
// limit or in protected mode answers HELLO with an error to that effect, but go-redis ignores it
// and, without this hook, would report only a closed connection.
type handshakeHook struct {
	noHook

	// seen is where the hook records what it observes.
	seen *handshake
}

// A handshake records the outcome of a connection's HELLO.
type handshake struct {
	// begun is true once go-redis has tried to send HELLO.
	begun atomic.Bool

	// broken is true if the connection failed during HELLO, in which case no other command was
	// sent.
	broken atomic.Bool
}

// ProcessHook implements redis.Hook. It records the outcome of HELLO and returns a specific error
// if the server is at its connection limit or in protected mode.
func (h handshakeHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		err := next(ctx, noRetry{cmd})
		if cmd.Name() == "hello" {
			h.seen.begun.Store(true)
			h.seen.broken.Store(isBroken(err))
		}
		if redis.HasErrorPrefix(err, "max number of clients") {
			return errMaxClients
		}
		if misconfig.IsProtectedReply(err) {
			return misconfig.ErrProtectedMode
		}
		if err == nil && cmd.Name() == "hello" {
			return ctx.Err() // or go-redis would continue the handshake after the client is closed
		}
		return err
	}
}

// noHook provides pass-through implementations of the redis.Hook methods that a hook does not need.
type noHook struct{}

func (noHook) DialHook(next redis.DialHook) redis.DialHook { return next }
func (noHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}
