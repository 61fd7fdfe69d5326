package chaos

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/quorum"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A Scheme is a lock implementation under test.
type Scheme struct {
	Name    string
	About   string // one line: how it locks
	Masters int    // how many masters it uses, the first ones; or other servers
	Open    func(Env) (Locker, error)

	// FixedQuorum is how many masters must grant the lock; 0 for a majority.
	FixedQuorum int

	// Program is the command of a lock program, see package external. Each client starts it instead of calling Open. The simulation
	// cannot run it.
	Program string

	// NoLease means that the lock has no lease: if its holder is paused, no other client gets it.
	NoLease bool

	// Extends means that a user's lock program has extended a lease on request.
	Extends bool

	// Renews means that the lock extends its own lease, so the work may take longer than one.
	Renews bool

	// Waits means that the scheme's clients implement [Waiter] and [Worker].
	Waits bool

	// SendsWait means that the scheme follows Env.Wait.
	SendsWait bool

	// SeveralHolders means that the lock is a semaphore or has readers: see [Share].
	SeveralHolders bool

	// Validity returns how long a holder may rely on a lease of that TTL, counted from before the client asked. It is nil if the
	// scheme makes no such promise.
	Validity func(ttl time.Duration) time.Duration

	// MinUptime returns the uptime that a master must report before its vote counts, where leases have that TTL. It is nil if
	// every vote counts. See redlock.WithRejoinDelay.
	MinUptime func(ttl time.Duration) time.Duration
}

// MaxMasters is how many masters a run can have. Their names are A to G.
const MaxMasters = 7

// Quorum returns how many masters must grant the lock.
func (s Scheme) Quorum() int { return cmp.Or(s.FixedQuorum, quorum.Majority(s.Masters)) }

// Resizable reports whether the scheme works on any number of masters. A lock for one master ignores the others.
func (s Scheme) Resizable() bool { return s.Masters > 1 && s.FixedQuorum == 0 }

// On returns the scheme on so many masters.
func (s Scheme) On(masters int) (Scheme, error) {
	switch {
	case masters < 1 || masters > MaxMasters:
		return s, fmt.Errorf("%d is not 1 to %d masters", masters, MaxMasters)
	case masters != s.Masters && !s.Resizable():
		return s, fmt.Errorf("the lock %s cannot use %d masters, only %d", s.Name, masters, s.Masters)
	}
	s.Masters = masters
	return s, nil
}

// Base returns the name of the scheme without a number of masters: redlock for redlock/3.
func (s Scheme) Base() string {
	base, _, _ := strings.Cut(s.Name, "/")
	return base
}

// RequiredUptime returns the uptime that a master must report before its vote counts, 0 if every vote counts.
func (s Scheme) RequiredUptime(ttl time.Duration) time.Duration {
	if s.MinUptime == nil {
		return 0
	}
	return s.MinUptime(ttl)
}

// Env is all that a scheme's client may use. A client that reads the time or random numbers elsewhere cannot run in virtual time.
type Env struct {
	Masters []transport.Master // for schemes that use this project's script
	Redis   RawRedis           // for schemes that send Redis commands
	Clock   clock.Clock
	Random  io.Reader
	TTL     time.Duration // the lease of every scheme in a run
	Client  string        // the client's name, which becomes the owner of this project's locks
	At      func(Point)   // the scheme calls it where a scenario may stop the client; nil if none does

	// Wait is the timeout of WAIT, see [Sentinel]. If it is not 0, the client takes its locks over a connection from Connect.
	Wait    time.Duration
	Connect func() Connection

	// Doublings is how often the harness has doubled TTL for a busy machine. A scheme must double its short timeouts as often.
	Doublings int
}

// Pass tells the scenario that the client is at a point. The scenario may stop the client there.
func (e Env) Pass(at Point) {
	if e.At != nil {
		e.At(at)
	}
}

// RawRedis sends one command to one master and waits for the reply. It gives up when ctx ends, or after its own timeout. For a nil
// reply ok is false. An integer reply is returned in decimal. The commands are GET, SET (with NX, PX), SETNX, DEL, INCR and PEXPIRE.
type RawRedis interface {
	Do(ctx context.Context, master int, command ...string) (text string, ok bool, err error)
}

// A Locker is a client of a scheme.
type Locker interface {
	// Acquire makes one attempt. The error matches redlock.ErrHeld if another client has the lock.
	Acquire(ctx context.Context, name string) (Hold, error)
}

// A Waiter is a Locker with its own way to wait for a lock. For other lockers, the harness repeats the attempt.
type Waiter interface {
	// Wait waits for the lock, at most for maxWait by the client's clock.
	Wait(ctx context.Context, name string, maxWait time.Duration) (Hold, error)
}

// A Worker is a Locker that runs a function under the lock. It waits and extends without a limit. The function's context ends if the
// lock is lost.
type Worker interface {
	// Share returns what the client asks for, without a slot.
	Share() Share
	// Do runs f once. It returns an error if it could not.
	Do(ctx context.Context, name string, f func(context.Context, Hold)) error
	// Lead runs f again after each loss of the lock.
	Lead(ctx context.Context, name string, f func(context.Context, Hold)) error
}

// A Hold is a granted lock.
type Hold interface {
	Token() redlock.Token // 0 if the scheme has no fencing tokens
	Remaining() time.Duration
	Extend(ctx context.Context) error
	Release(ctx context.Context) error
}
