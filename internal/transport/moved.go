package transport

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strconv"
	"time"
)

// When a host name is repointed to a new server, open connections stay with the old one. Clients
// started before and after the change would then use different servers indefinitely. To prevent
// this, the client keeps only connections to the server that new connections reach. A holder then
// repairs its lock on the new server, as it would on any master that is missing its key.
//
// Only a freshly dialed connection shows where a name points. An unexpected run_id on an older
// connection may belong to a former server, but it may also belong to a restarted server that the
// application happened to connect to first. The client therefore dials the name again before
// deciding whether to trust the reply. This is called a lookup.

// errMoved indicates that a request reached a server that the master's host name no longer points
// to.
var errMoved = errors.New("its host name now points to a different server")

// A target records where the master's host name pointed when it was last dialed.
type target struct {
	// server is the server that the new connection reached.
	server Server

	// at is when this was observed.
	at time.Time
}

// CanFollow reports whether the client can follow the master's host name to another server. This
// requires that the address be a host name and that the go-redis client can lend connections.
func (r *Redis) CanFollow() bool {
	o := r.FixedAddress()
	if o == nil || r.lender() == nil {
		return false
	}
	host, _, err := net.SplitHostPort(o.Addr)
	if err != nil {
		return false
	}
	_, notIP := netip.ParseAddr(host)
	return notIP != nil
}

// Follow records that a new connection to the master's host name reached the server with the given
// run_id. From then on, the client refuses pooled connections that still reach a former server.
func (r *Redis) Follow(runID string) { r.inspection.follow(serverOf(runID)) }

// follow records that the master's host name now points to server.
func (in *inspection) follow(server Server) { in.target.Store(&target{server, time.Now()}) }

// SetLookUp sets the function to call when an existing connection reports an unexpected run_id. The
// function must dial the host name and, if a master answers before ctx is done, call
// [Redis.Follow].
func (r *Redis) SetLookUp(lookUp func(ctx context.Context)) {
	r.inspection.lookUp.Store(&sharedLookUp{run: lookUp, turn: make(chan struct{}, 1)})
}

// hostMoved reports whether the master's host name no longer points to this connection's server,
// given that server's INFO reply. It may perform a lookup to find out. If the connection is newer
// than the last lookup, hostMoved records its server as the new target instead.
func (c *connection) hostMoved(ctx context.Context, server Server, info string) bool {
	known := c.inspection.target.Load()
	if known == nil || server == known.server || server == (Server{}) {
		return false
	}
	if !c.isNew() {
		// If the server started after the last lookup, this connection is newer than that lookup.
		// That is enough to recognize a restart even while lookups fail, so do not let a slow
		// lookup use up the batch's timeout.
		started := earliestStart(info, c.taken)
		if started.After(known.at) {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, c.timeout/4)
			defer cancel()
		}
		c.inspection.lookUp.Load().trigger(ctx, server)
		if known = c.inspection.target.Load(); !started.After(known.at) {
			return server != known.server
		}
	}
	c.inspection.follow(server)
	return false
}

// earliestStart returns the earliest time at which a server could have started, based on the uptime
// in its INFO reply, or the zero time if the reply contains none. The asked time must be no later
// than when INFO was sent.
func earliestStart(info string, asked time.Time) time.Time {
	seconds, err := strconv.ParseUint(infoField(info, "uptime_in_seconds"), 10, 31)
	if err != nil {
		return time.Time{}
	}
	return asked.Add(-time.Duration(seconds+1) * time.Second) // uptime is in whole seconds
}

// lookUpPause is the minimum interval between lookups triggered by the same unexpected server. In
// between, the client relies on the last result.
const lookUpPause = time.Second

// A sharedLookUp redials a master's host name to find out which server it now points to. It
// serializes lookups and suppresses duplicates, so that a pool full of old connections does not
// trigger a dial for each one.
type sharedLookUp struct {
	// run is the function passed to [Redis.SetLookUp].
	run func(context.Context)

	// turn is a semaphore held during a lookup, and guards the fields below. Unlike a mutex, it
	// lets a context interrupt the wait.
	turn chan struct{}

	// cause is the unexpected server that triggered the last lookup.
	cause Server

	// ended is when that lookup finished.
	ended time.Time
}

// trigger performs a lookup after a connection reached an unexpected server. It does nothing if l
// is nil, ctx is done before its turn comes, or the same server triggered a lookup within the last
// lookUpPause.
func (l *sharedLookUp) trigger(ctx context.Context, server Server) {
	if l == nil {
		return
	}
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-ctx.Done():
		return
	}
	if server != l.cause || time.Since(l.ended) >= lookUpPause {
		l.run(ctx)
		l.cause, l.ended = server, time.Now()
	}
}
