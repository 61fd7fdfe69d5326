package sim

import (
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// A Peeker is a master whose keys a checker can inspect. Peeking takes no time and is unaffected by
// faults. Every master that the simulation passes to a scheme is a Peeker.
type Peeker interface {
	// Peek returns a key's value and remaining time to live. The value is empty if the key does not
	// exist, and the time to live is 0 if the key never expires.
	Peek(key string) (value string, life time.Duration)

	// Wall returns the time on the master's clock.
	Wall() time.Time

	// Audit installs an auditor for this client's requests.
	Audit(Auditor)
}

// An Auditor is called just before a master executes a request. The function it returns is called
// with the reply immediately afterward.
type Auditor func(*transport.Request) func(transport.Reply)

// Audit implements [Peeker].
func (l *link) Audit(a Auditor) { l.auditor = a }

// run executes r on the master and reports it to the auditor, if any. If the master refuses writes,
// run does neither and replies with errNoReplicas.
func (l *link) run(r *transport.Request, now time.Time) (reply transport.Reply) {
	if l.master.refusesWrites() {
		return transport.Reply{Err: errNoReplicas}
	}
	if l.auditor != nil {
		after := l.auditor(r)
		defer func() { after(reply) }()
	}
	return l.master.store.Run(r, now)
}

// Peek implements [Peeker].
func (l *link) Peek(key string) (value string, life time.Duration) {
	value, life, _ = l.master.store.Get(key, l.Wall())
	return value, life
}

// Wall implements [Peeker].
func (l *link) Wall() time.Time { return l.master.wall() }
