package transport

import (
	"errors"
	"net"
	"net/netip"
)

// An open connection stays with its server after the host name has moved to another one. Clients that started before and after the move
// would then use different servers for good. So a master drops its connections to all servers but the one that new connections reach.

var errMoved = errors.New("its name leads to another server now")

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
func (r *Redis) Follow(runID string) { r.start.target.Store(serverOf(runID)) }

// hasLeft reports whether the name no longer leads to the server of a connection. A new connection knows better than an earlier Follow.
func (s *start) hasLeft(server Server, isNew bool) bool {
	target, follows := s.target.Load().(Server)
	if !follows || server == target || server == (Server{}) {
		return false
	}
	if isNew {
		s.target.Store(server)
	}
	return !isNew
}
