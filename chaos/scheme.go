package chaos

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/quorum"
	"github.com/quorumlock/quorumlock/redlock"
)

// A Scheme is a lock implementation under test.
type Scheme struct {
	Name    string
	About   string // one-line description of how it locks
	Masters int    // number of masters (or other servers) used, starting from the first
	Open    func(Env) (Locker, error)

	// FixedQuorum is the number of masters that must grant the lock. Zero means a majority.
	FixedQuorum int

	// Program is the command line of an external lock program; see package external. If it is set,
	// each client starts the program instead of calling Open, and the scheme cannot be simulated.
	Program string

	// NoLease indicates that the lock never expires, so a paused holder blocks all other clients.
	NoLease bool

	// Extends indicates that a user's lock program has been seen to extend a lease on request.
	Extends bool

	// Renews indicates that the lock extends itself, so the work may take longer than one lease.
	Renews bool

	// Waits indicates that the scheme's clients implement [Waiter] and [Worker].
	Waits bool

	// SendsWait indicates that the scheme honors Env.Wait.
	SendsWait bool

	// SeveralHolders indicates that the lock is a semaphore or admits readers; see [Share].
	SeveralHolders bool

	// HasHolders indicates that every grant has a holder; see [HolderOf].
	HasHolders bool

	// DelaysVotes indicates that a master has no vote for one TTL if the client can tell that it has
	// restarted without an append-only file, or has evicted a key; see [redlock.WithRejoinDelay].
	DelaysVotes bool

	// Validity returns how long a holder may rely on a lease with the given TTL, measured from
	// before the request was sent. It is nil if the scheme makes no such guarantee.
	Validity func(ttl time.Duration) time.Duration

	// MinUptime returns the uptime that a master must report before its vote counts, given the
	// lease TTL. It is nil if new masters vote at once. See [redlock.WithRejoinDelay].
	MinUptime func(ttl time.Duration) time.Duration
}

// MaxMasters is the maximum number of masters in a run. They are named A to G.
const MaxMasters = 7

// Quorum returns the number of masters that must grant the lock.
func (s Scheme) Quorum() int { return cmp.Or(s.FixedQuorum, quorum.Majority(s.Masters)) }

// MayRepeatTokens reports whether a repeated or smaller token is acceptable after a wrong clock and
// data loss on one master. That requires a guard that protects the data whatever the tokens are,
// which [GuardReadsWrites] does if the clients send holders. And a lock whose quorums share a second
// master must keep its tokens in order even then.
func (s Scheme) MayRepeatTokens(guard Guard) bool {
	return s.HasHolders && guard == GuardReadsWrites && 2*s.Quorum()-s.Masters == 1
}

// Resizable reports whether the scheme works with any number of masters. A single-master lock does
// not, because it would ignore the others, and neither does a lock with a fixed quorum.
func (s Scheme) Resizable() bool { return s.Masters > 1 && s.FixedQuorum == 0 }

// On returns a copy of the scheme that uses the given number of masters.
func (s Scheme) On(masters int) (Scheme, error) {
	switch {
	case masters < 1 || masters > MaxMasters:
		return s, fmt.Errorf("cannot use %d masters: the number must be from 1 to %d", masters, MaxMasters)
	case masters != s.Masters && !s.Resizable():
		return s, fmt.Errorf("the lock %s cannot use %d masters; it requires exactly %d", s.Name, masters, s.Masters)
	}
	s.Masters = masters
	return s, nil
}

// Base returns the scheme's name without its master count, such as "redlock" for "redlock/3".
func (s Scheme) Base() string {
	base, _, _ := strings.Cut(s.Name, "/")
	return base
}

// RequiredUptime returns the uptime that a master must report before its vote counts, or 0 if new
// masters vote at once.
func (s Scheme) RequiredUptime(ttl time.Duration) time.Duration {
	if s.MinUptime == nil {
		return 0
	}
	return s.MinUptime(ttl)
}

// An Env provides everything that a scheme's client may use. A client that gets the time or random
// numbers from anywhere else cannot run in virtual time.
type Env struct {
	Masters []transport.Master // for schemes that use this project's script
	Redis   RawRedis           // for schemes that send Redis commands
	Clock   clock.Clock
	Random  io.Reader
	TTL     time.Duration // lease duration, the same for every scheme in a run
	Client  string        // client name, used as the owner of this project's locks
	At      func(Point)   // called where a scenario may pause the client; nil if none does

	// Wait is the timeout for the WAIT command; see [Sentinel]. If it is nonzero, the client
	// acquires its locks over a connection returned by Connect.
	Wait    time.Duration
	Connect func() Connection

	// Doublings is the number of times the harness has doubled TTL to cope with a busy machine. A
	// scheme must scale its short timeouts by the same factor.
	Doublings int
}

// Pass signals that the client has reached the given point, where the scenario may pause it.
func (e Env) Pass(at Point) {
	if e.At != nil {
		e.At(at)
	}
}

// A RawRedis sends a single command to a master and waits for the reply, until ctx is done or its
// own timeout elapses. For a nil reply, ok is false. Integer replies are returned in decimal. The
// supported commands are GET, SET (with NX and PX), SETNX, DEL, INCR and PEXPIRE.
type RawRedis interface {
	Do(ctx context.Context, master int, command ...string) (text string, ok bool, err error)
}

// A Locker is a client of a [Scheme].
type Locker interface {
	// Acquire makes a single attempt. If another client holds the lock, the error matches
	// redlock.ErrHeld.
	Acquire(ctx context.Context, name string) (Hold, error)
}

// A Waiter is a [Locker] that implements its own waiting. The harness polls other lockers.
type Waiter interface {
	// Wait waits up to maxWait, on the client's clock, to acquire the lock.
	Wait(ctx context.Context, name string, maxWait time.Duration) (Hold, error)
}

// A Worker is a [Locker] that runs a function while holding the lock. It waits for the lock and
// extends it indefinitely. The function's context is done once the lock is lost.
type Worker interface {
	// Share returns the share that the client requests, with no slot set.
	Share() Share
	// Do runs f once. It returns an error if f could not be run.
	Do(ctx context.Context, name string, f func(context.Context, Hold)) error
	// Lead runs f, and runs it again after each loss of the lock.
	Lead(ctx context.Context, name string, f func(context.Context, Hold)) error
}

// A Hold is a granted lock.
type Hold interface {
	Token() redlock.Token // 0 if the scheme has no fencing tokens
	Remaining() time.Duration
	Extend(ctx context.Context) error
	Release(ctx context.Context) error
}

// HolderOf returns the string by which a guard tells apart two grants with the same token, or "" if
// hold has only a bare token. This project's lock reports it through a Holder method on the hold.
func HolderOf(hold Hold) string {
	if h, ok := hold.(interface{ Holder() string }); ok {
		return h.Holder()
	}
	return ""
}
