package memory

import (
	"strconv"
	"strings"
	"time"
	"unique"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// marker returns the parts of the master's marker, if it has one.
func (s *Store) marker(now int64) (id string, floor transport.Token, ok bool) {
	e := s.findText(transport.MarkerKey, now)
	if e == nil {
		return "", 0, false
	}
	id, digits, _ := strings.Cut(e.text, " ")
	floor, err := strconv.ParseInt(digits, 10, 64)
	return id, floor, err == nil
}

// lockStrictly carries out acquire, confirm, extend and repair in strict mode.
func (s *Store) lockStrictly(r *transport.Request, now time.Time) transport.Reply {
	id, floor, ok := s.marker(now.UnixMilli())
	if !ok {
		return transport.Reply{Err: transport.ErrUnmarked}
	}
	reply := s.lock(r, now, floor)
	reply.Marker = unique.Make(id)
	return reply
}

// formerCounter returns the counter that a lock had in strict mode. It returns 0 if the lock has its own counter.
func (s *Store) formerCounter(name string, now int64) transport.Token {
	_, floor, ok := s.marker(now)
	if !ok || s.findText(transport.CounterKey(name), now) != nil {
		return 0
	}
	n, _ := s.counter(transport.SharedCounterKey(name), now)
	return max(n, floor)
}
