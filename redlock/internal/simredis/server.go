package simredis

import (
	"fmt"
	"slices"
	"time"
)

// A Server is one Redis master.
type Server struct {
	// Written gets each key that a command has set or prolonged, with its life. It must not call this package. Set it before the first dial.
	Written func(key, value string, life time.Duration)

	// Ran gets each command of a client, with its reply. The same rules apply.
	Ran func(from *Link, words []string, reply any)

	tap     func(from *Link, words []string, ran bool)
	network *Network
	addr    string
	runID   string
	started time.Time // on its own clock
	down    bool
	stalls  int
	conns   []*conn
	keys    map[string]entry
	scripts map[string]*script

	// The clock has shown this time at that moment, and runs at this rate.
	shown, moment time.Time
	rate          float64
}

type entry struct {
	value   string
	expires int64 // in milliseconds; 0 for never
}

// Forever is the life of a key without an expiry.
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

func (s *Server) lock() (unlock func()) {
	s.network.mu.Lock()
	return s.network.mu.Unlock
}

func (s *Server) boot() {
	s.network.runs++
	s.runID, s.started, s.down, s.scripts = fmt.Sprintf("%040x", s.network.runs), s.now(), false, map[string]*script{}
}

// Tap makes the server report each command twice: when a client sends it, and when the server has
// run it. report must not call this package.
func (s *Server) Tap(report func(from *Link, words []string, ran bool)) {
	defer s.lock()()
	s.tap = report
}

// Stop ends the process, until start is called. The keys stay, unless the caller flushes them.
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

// Stall pauses the process, until resume is called. Its machine still accepts connections.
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

// resume serves connections whose packets were held up. A server reads them in any order.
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

// StepClock moves the clock.
func (s *Server) StepClock(d time.Duration) {
	defer s.lock()()
	s.shown = s.shown.Add(d)
}

// SetClockRate makes the clock run faster or slower than 1.
func (s *Server) SetClockRate(rate float64) {
	defer s.lock()()
	s.shown, s.moment, s.rate = s.now(), time.Now(), rate
}

func (s *Server) now() time.Time {
	return s.shown.Add(time.Duration(float64(time.Since(s.moment)) * s.rate))
}

// Get returns the value of a key, and its life in true time. The value is "" if there is no such key.
func (s *Server) Get(key string) (value string, life time.Duration) {
	defer s.lock()()
	e, ok := s.find(key)
	if !ok {
		return "", 0
	}
	return e.value, s.life(e)
}

// LifeUntil returns the life of a key that expires when the server's clock shows t, in true time.
func (s *Server) LifeUntil(t time.Time) time.Duration {
	defer s.lock()()
	return max(s.life(entry{expires: t.UnixMilli()}), 0)
}

// Do runs a command at once, whatever faults the server has. The reply is nil, an int64, a string, an error or a list of these.
func (s *Server) Do(words ...string) any {
	defer s.lock()()
	return s.command(words)
}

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

func (s *Server) life(e entry) time.Duration {
	if e.expires == 0 {
		return Forever
	}
	return time.Duration(float64(time.UnixMilli(e.expires+1).Sub(s.now())) / s.rate)
}
