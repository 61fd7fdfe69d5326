package transport

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strconv"
	"time"
)

// An open connection stays with its server after the host name has moved to another server. Clients
// that started before and after the move would then use different servers for good. So the client
// keeps only its connections to the server that new connections reach. A holder then repairs its
// lock on the new server, as it does on any master that lacks its key.
//
// Only a connection that was dialed just now tells where a name leads. An unexpected run_id on an
// older connection may belong to a former server. But it may also belong to a restarted server to
// which the application has connected first. So the client dials the name again before it judges
// the reply. That is called a look-up.

// errMoved is the error of a request that has reached a server to which the master's host name no
// longer leads.
var errMoved = errors.New("its name leads to another server now")

// A target records where the master's host name led when it was last dialed.
type target struct {
	// server is the server that the new connection reached.
	server Server

	// at is when the client learned that.
	at time.Time
}

// CanFollow reports whether the client can follow the master's host name to another server. For
// that, the address must be a host name, and the go-redis client must be able to lend connections.
func (r *Redis) CanFollow() bool {
	o := r.FixedAddress()
	if o == nil || r.lender() == nil {
		return false
	}
	host, _, err := net.SplitHostPort(o.Addr)
	_, notIP := netip.ParseAddr(host)
	return err == nil && notIP != nil
}

// Follow records that the master's host name leads to the server with this run_id, as a new
// connection has shown. From then on, the client refuses the connections that it takes from the
// pool if they still lead to a former server.
func (r *Redis) Follow(runID string) { r.start.follow(serverOf(runID)) }

// follow records that the master's host name leads to this server now.
func (s *start) follow(server Server) { s.target.Store(&target{server, time.Now()}) }

// SetLookUp sets the function that the master calls when an open connection shows an unexpected
// run_id. The function must dial the host name, and call [Redis.Follow] if a master answers before
// ctx ends.
func (r *Redis) SetLookUp(lookUp func(ctx context.Context)) {
	r.start.lookUp.Store(&sharedLookUp{run: lookUp, turn: make(chan struct{}, 1)})
}

// hasLeft reports whether the master's host name has moved away from the server of this connection.
// info is that server's reply to INFO.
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

// earliestStart returns the earliest time at which a server can have started, judging by the uptime
// in its reply to INFO. asked is the time at which INFO was sent, or any time before that. If the
// reply has no uptime, earliestStart returns the zero time.
func earliestStart(info string, asked time.Time) time.Time {
	seconds, err := strconv.ParseUint(infoField(info, "uptime_in_seconds"), 10, 31)
	if err != nil {
		return time.Time{}
	}
	return asked.Add(-time.Duration(seconds+1) * time.Second) // the server counts whole seconds
}

// lookUpPause is how long the client waits before the same unexpected server may make it dial the
// master's host name again. Until then, the client relies on where its last dial has led.
const lookUpPause = time.Second

// A sharedLookUp dials a master's host name again, to see which server the name leads to now. It
// runs one such look-up at a time and skips repetitions, so that a pool full of old connections
// does not cause a dial for each of them.
type sharedLookUp struct {
	// run is the function from [Redis.SetLookUp].
	run func(context.Context)

	// turn holds a value during a look-up, and so guards the fields below. It is not a mutex,
	// because the wait for it must end with a context.
	turn chan struct{}

	// cause is the unexpected server that has led to the last look-up.
	cause Server

	// ended is when that look-up ended.
	ended time.Time
}

// because is called when a connection has led to an unexpected server. It dials the master's host
// name again, to see where the name leads now. It does nothing if the same server has caused such a
// dial within lookUpPause, or if l is nil.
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
