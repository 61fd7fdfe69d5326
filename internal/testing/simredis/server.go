package simredis

import (
	"fmt"
	"slices"
	"time"
)

// A Server is a simulated Redis master.
type Server struct {
	// Written, if non-nil, is called whenever a command sets a key or its expiry, with the key's
	// time to live. It must be set before the first dial and must not call back into this package.
	Written func(key, value string, life time.Duration)

	// Ran, if non-nil, is called with each client command and its reply. The restrictions on
	// Written apply.
	Ran func(from *Link, words []string, reply any)

	tap     func(from *Link, words []string, ran bool)
	network *Network
	addr    string
	runID   string
	started time.Time // by the server's own clock
	down    bool
	stalls  int
	conns   []*conn
	keys    map[string]entry
	scripts map[string]*script

	// These fields determine what INFO says about data loss.
	volatile bool  // there is no append-only file
	mayEvict bool  // the policy is allkeys-lru
	evicted  int64 // keys evicted since the start; the memory is full if there are any

	// These fields define the server's clock. shown is its reading at one point in true time,
	// moment is that point, and rate is its speed since then relative to true time.
	shown, moment time.Time
	rate          float64
}

type entry struct {
	value   string
	expires int64 // Unix milliseconds; 0 means never
}

// Forever is the time to live of a key that never expires.
const Forever = time.Duration(1<<63 - 1)

// NewServer returns a server that has been up for a day.
func (n *Network) NewServer() *Server {
	s := &Server{network: n, keys: map[string]entry{}, shown: time.Now(), moment: time.Now(), rate: 1}
	defer s.lock()()
	n.servers = append(n.servers, s)
	s.addr = fmt.Sprintf("127.0.0.%d:6379", len(n.servers))
	s.boot()
	s.started = s.started.Add(-24 * time.Hour)
	return s
}

// lock locks the whole network.
func (s *Server) lock() (unlock func()) {
	s.network.mu.Lock()
	return s.network.mu.Unlock
}

// boot starts the server with a new run_id and an empty script cache. It leaves the keys alone.
func (s *Server) boot() {
	s.network.runs++
	s.runID = fmt.Sprintf("%040x", s.network.runs)
	s.started = s.now()
	s.down, s.evicted = false, 0
	s.scripts = map[string]*script{}
}

// Tap arranges for report to be called twice per command: when a client sends it, and after the
// server runs it. The function must not call back into this package.
func (s *Server) Tap(report func(from *Link, words []string, ran bool)) {
	defer s.lock()()
	s.tap = report
}

// Stop shuts the server down until start is called. Its keys survive unless the caller flushes
// them.
func (s *Server) Stop() (start func()) {
	defer s.lock()()
	s.down = true
	for _, c := range slices.Clone(s.conns) {
		c.reset()
	}
	return func() {
		defer s.lock()()
		s.boot()
	}
}

// Stall suspends the server until resume is called. Its host still accepts connections.
func (s *Server) Stall() (resume func()) {
	defer s.lock()()
	s.stalls++
	return func() {
		defer s.lock()()
		s.stalls--
		s.resume(s.conns)
	}
}

func (s *Server) stalled() bool { return s.stalls > 0 }

// resume delivers the packets held on conns. It visits the connections in random order, since a
// real server may read them in any order.
func (s *Server) resume(conns []*conn) {
	for _, i := range s.network.random.Perm(len(conns)) {
		s.network.at(time.Now(), conns[i].deliver)
	}
}

// Flush deletes all keys.
func (s *Server) Flush() {
	defer s.lock()()
	clear(s.keys)
}

// SetAppendOnly sets whether the server reports an append-only file, as it does at first. It is up
// to the caller to flush the keys when a server without that file stops.
func (s *Server) SetAppendOnly(enabled bool) {
	defer s.lock()()
	s.volatile = !enabled
}

// AllowEviction gives the server an eviction policy.
func (s *Server) AllowEviction() {
	defer s.lock()()
	s.mayEvict = true
}

// Evict fills the server's memory, so that it evicts all keys, and one key of an application.
func (s *Server) Evict() {
	defer s.lock()()
	s.mayEvict = true
	s.evicted += int64(len(s.keys)) + 1
	clear(s.keys)
}

// ResetUptime makes the server a new one, which has just started.
func (s *Server) ResetUptime() {
	defer s.lock()()
	s.started = s.now()
}

// StepClock makes the server's clock jump by d.
func (s *Server) StepClock(d time.Duration) {
	defer s.lock()()
	s.shown = s.shown.Add(d)
}

// SetClockRate sets the speed of the server's clock, where 1 is normal.
func (s *Server) SetClockRate(rate float64) {
	defer s.lock()()
	s.shown, s.moment, s.rate = s.now(), time.Now(), rate
}

func (s *Server) now() time.Time {
	return s.shown.Add(time.Duration(float64(time.Since(s.moment)) * s.rate))
}

// Get returns a key's value and its time to live, measured in true time rather than by the server's
// clock. The value is "" if the key does not exist.
func (s *Server) Get(key string) (value string, life time.Duration) {
	defer s.lock()()
	e, ok := s.find(key)
	if !ok {
		return "", 0
	}
	return e.value, s.life(e)
}

// LifeUntil returns the time to live, in true time, of a key that expires when the server's clock
// reads t.
func (s *Server) LifeUntil(t time.Time) time.Duration {
	defer s.lock()()
	return max(s.life(entry{expires: t.UnixMilli()}), 0)
}

// Do executes a command immediately, bypassing any faults. The reply is nil, an int64, a string, an
// error or a slice of these, except that a successful SET returns "OK" as an unexported string
// type. Only the commands available to scripts are supported.
func (s *Server) Do(words ...string) any {
	defer s.lock()()
	return s.command(words)
}

// find returns the entry for key. An expired key is deleted on access.
func (s *Server) find(key string) (entry, bool) {
	e, ok := s.keys[key]
	if ok && e.expires != 0 && e.expires < s.now().UnixMilli() {
		delete(s.keys, key)
		return entry{}, false
	}
	return e, ok
}

func (s *Server) store(key string, e entry) {
	s.keys[key] = e
	if s.Written != nil {
		s.Written(key, e.value, s.life(e))
	}
}

// life returns e's time to live in true time. A key still exists during the millisecond e.expires,
// so it is gone only at e.expires+1.
func (s *Server) life(e entry) time.Duration {
	if e.expires == 0 {
		return Forever
	}
	return time.Duration(float64(time.UnixMilli(e.expires+1).Sub(s.now())) / s.rate)
}
