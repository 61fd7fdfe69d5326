package transport

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strconv"
	"time"
)

// An open connection stays with its server after the host name has moved to another one. Clients that started before and after the move
// would then use different servers for good. So a master drops its connections to all servers but the one that new connections reach.
// A holder then repairs its lock on the new server, as it does on any master that lacks its key.
//
// Only a connection that was dialed just now tells where a name leads. Another run_id on an older connection may be that of a former
// server, but also that of a restarted one which the application has met first. So the master asks again before it judges the reply.

var errMoved = errors.New("its name leads to another server now")

// A target is the server that a name has led to at some time.
type target struct {
	server Server
	at     time.Time
}

// CanFollow reports whether the master has a host name, and can choose its connections.
func (r *Redis) CanFollow() bool {
	o := r.FixedAddress()
	if o == nil || r.lender() == nil {
		return false
	}
	host, _, err := net.SplitHostPort(o.Addr)
	_, notIP := netip.ParseAddr(host)
	return err == nil && notIP != nil
}

// Follow notes the run_id that a new connection has shown. From then on, the replies of other servers do not count.
func (r *Redis) Follow(runID string) { r.start.follow(serverOf(runID)) }

func (s *start) follow(server Server) { s.target.Store(&target{server, time.Now()}) }

// SetLookUp gives the master a function for the case that an open connection shows an unexpected
// run_id. The function dials the name, and calls [Redis.Follow] if a master answers before ctx ends.
func (r *Redis) SetLookUp(lookUp func(ctx context.Context)) {
	r.start.lookUp.Store(&sharedLookUp{run: lookUp, turn: make(chan struct{}, 1)})
}

// hasLeft reports whether the name no longer leads to the server of a connection. info is that
// server's reply to INFO.
func (c *connection) hasLeft(ctx context.Context, server Server, info string) bool {
	known := c.start.target.Load()
	if known == nil || server == known.server || server == (Server{}) {
		return false
	}
	if !c.isNew() {
		// A server that has started after the last look-up was also dialed after it. That settles
		// a restart even while look-ups fail, so a slow one need not cost the batch its timeout.
		started := earliestStart(info, c.taken)
		if started.After(known.at) {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, c.timeout/4)
			defer cancel()
		}
		c.start.lookUp.Load().because(ctx, server)
		if known = c.start.target.Load(); !started.After(known.at) {
			return server != known.server
		}
	}
	c.start.follow(server)
	return false
}

// earliestStart returns a time before the start of a server that was asked for INFO at asked or
// later. It returns the zero time if the reply has no uptime.
func earliestStart(info string, asked time.Time) time.Time {
	seconds, err := strconv.ParseUint(infoField(info, "uptime_in_seconds"), 10, 31)
	if err != nil {
		return time.Time{}
	}
	return asked.Add(-time.Duration(seconds+1) * time.Second) // the server counts whole seconds
}

// lookUpPause is how long one look-up serves for all connections to the same unexpected server.
const lookUpPause = time.Second

// A sharedLookUp keeps a pool full of old connections from causing a look-up for each.
type sharedLookUp struct {
	run  func(context.Context)
	turn chan struct{} // has a value during a look-up; guards the fields below

	cause Server
	ended time.Time
}

// because looks the name up because a connection has shown this server. It does nothing if l is nil.
func (l *sharedLookUp) because(ctx context.Context, server Server) {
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
