package redlocktest

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/testhook"
)

// A Process is one instance of a service, for one schedule of [Explore]. Its methods may be called from several goroutines.
//
// A step is a request that Explore can hold back. Each call of Client that asks for locks is a step. So is each request through
// [Process.OpenDB], [Process.Transport], [Process.Step] and [Process.BeforeStep], whatever its context is. Explore cannot see other requests.
// So build the code under test from these parts:
//
//   - For the lock, use p.Client. To set its options, pass them to Explore.
//   - For database/sql and sqlc, use p.OpenDB(driver, dsn). SQLite works best with WAL and a busy timeout.
//   - For sqlx, use sqlx.NewDb(p.OpenDB(driver, dsn), driver).
//   - For GORM, use gorm.Open(postgres.New(postgres.Config{Conn: p.OpenDB("pgx", dsn)})).
//   - For net/http, use p.Transport(nil), or &fence.Transport{Base: p.Transport(nil)}.
//   - For go-redis, gRPC or a file, use a hook or a wrapper that sends each request inside p.Step.
//   - For native pgx, use a tracer that calls p.BeforeStep before each query, batch and CopyFrom. A tracer that handles only queries misses
//     the other two, so copy all methods of the tracer in internal/suites/sql/explore_clients_test.go.
type Process struct {
	Client *redlock.Client // for the code under test

	play   *play
	role   int
	leases testhook.Leases

	// Guarded by play.mu:
	goroutines map[int]bool // the IDs of those that are known to work for the call
	main       int          // the ID of the call's own goroutine
	pending    []*step      // wait for their turn, the next one first
	sorted     int          // how many of them are in their final order
	running    int          // the requests that wait for a reply, including those that open a connection
	taken      []*step
	grants     []*grant
	missed     []string // the locks of the refusal
	observed   []any
	err        error
	returned   bool
	stalled    bool // it has been silent for so long that it seems to wait for the other process
	ended      bool // it has returned, and has no step left
	refused    bool // it has asked for a lock while the other process had it
	sentWrite  bool // since then, it has taken a step whose text is that of a write
	mustCount  bool // since then, it has changed the state or got that lock
	opaque     bool // it has used a client whose transactions Explore cannot see
}

type grant struct {
	testhook.Grant
	removed bool // from the masters
}

// A delay says how a step can be late.
type delay int

const (
	delayNothing delay = iota
	delayReply         // it makes no difference when the request arrives: its transaction is rolled back
	delayRequest
)

// A fate is the answer to a step that waits for its turn.
type fate int

const (
	fateSend fate = iota
	fateLoseReply
	fateDelay
	fateGiveUp // for an acquisition whose lock is taken
	fateOver   // the process has ended
)

type step struct {
	what        string
	source      string // the lines of the code under test
	acquisition *testhook.Acquisition
	guard       string // the function of package fence that has sent it, if any
	delayed     *step  // the late step of another process that this one delivers, if any
	effect      effect
	delay       delay
	send        func(context.Context) (result string, err error)
	abandon     func() (cleanUp func()) // is called if the step is late; cleanUp runs after the request has arrived
	fate        chan fate

	inTransaction bool // no other connection sees its effect before COMMIT
	openEnded     bool // Explore does not see its end, so it lasts until the next step

	// Set when the step gets its turn:
	line                  *line
	holdsLock, afterGrant bool
}

// canMeet reports whether a fault can happen at this step. Steps before the first lock often set up the service, and never fail.
func (s *step) canMeet(f fault) bool {
	switch f {
	case pause, unnoticed:
		return s.holdsLock
	case late:
		return s.afterGrant && s.delay != delayNothing
	}
	return true
}

// A timeoutError is the result of a late step.
type timeoutError struct{}

func (timeoutError) Error() string   { return "redlocktest: timeout" }
func (timeoutError) Timeout() bool   { return true }
func (timeoutError) Temporary() bool { return true }
func (timeoutError) Is(target error) bool {
	return target == context.DeadlineExceeded || target == os.ErrDeadlineExceeded
}

var errOver = fmt.Errorf("redlocktest: the call has ended: %w", context.Canceled)

// Step makes one request a step. Use it in a hook of go-redis, or around an operation on a file or a value in memory. what describes the
// request in a story. send carries it out, with the context that it gets.
//
// Step returns the error of send. If ctx has ended, it returns that error and does not call send. If the step is late, Step returns a
// timeout, and send may run after that, in another goroutine.
func (p *Process) Step(ctx context.Context, what string, send func(context.Context) error) error {
	p.update(func() { p.opaque = true })
	return p.request(ctx, &step{what: strings.Clone(what), effect: effectOf(what), delay: delayRequest, send: func(ctx context.Context) (string, error) { return "", send(ctx) }})
}

// BeforeStep is like [Process.Step] for a hook that runs before a request and cannot wrap it, such as a tracer of pgx. The caller must send
// the request with the context that BeforeStep returns. Such a step is never late, so test that fault of pgx with [Process.OpenDB].
//
// Explore cannot see the end of such a step, so it relies on what: if the state changes after a read,
// such as a SELECT, it reports a request that the hook has missed.
//
// No tracer of pgx sees the requests that a caller sends directly on a PgConn, so send those requests
// inside [Process.Step].
func (p *Process) BeforeStep(ctx context.Context, what string) context.Context {
	if ctx.Err() != nil || ctx.Value(insideStep{p}) != nil {
		return ctx
	}
	p.update(func() { p.opaque = true })
	s := &step{what: strings.Clone(what), effect: effectOf(what), openEnded: true}
	if p.await(context.Background(), s) == fateOver {
		ctx, cancel := context.WithCancel(ctx)
		cancel()
		return ctx
	}
	p.play.watch.beforeStep(s)
	p.update(func() { p.running-- })
	return p.detach(ctx)
}

// Observe records a value that the call has shown to its caller, such as a number that it has drawn or a sum that it has read. If the
// call returns nil, a serial order must give it the same values. Explore compares them as it compares states.
func (p *Process) Observe(value any) {
	p.update(func() { p.observed = append(p.observed, value) })
}

// insideStep is the key of a context for one request. A client may need further requests for it, for example to log in.
type insideStep struct{ *Process }

// request waits for the turn of a step, and sends it.
func (p *Process) request(ctx context.Context, s *step) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if ctx.Value(insideStep{p}) != nil {
		_, err := s.send(ctx)
		return err
	}
	f := p.await(context.Background(), s)
	if f == fateOver {
		return errOver
	}
	defer p.update(func() { p.running-- })
	ctx = context.WithValue(p.detach(ctx), insideStep{p}, true)
	cleanUp := func() {}
	if f != fateSend && s.abandon != nil {
		cleanUp = s.abandon()
	}
	if f == fateDelay {
		p.play.sendLater(ctx, p, s, cleanUp)
		return timeoutError{}
	}
	p.play.watch.beforeStep(s)
	result, err := s.send(ctx)
	cleanUp()
	p.play.watch.afterStep(s)
	p.play.note(s, result, err)
	if f == fateLoseReply {
		return timeoutError{}
	}
	return err
}

// await waits for the turn of a step, or for the end of ctx. If the step gets its turn, it counts as running.
func (p *Process) await(ctx context.Context, s *step) fate {
	s.source, s.guard, s.fate = source(), callingGuard(), make(chan fate, 1)
	id := goroutineID()
	p.update(func() {
		if p.ended {
			p.play.stragglers.refuse(s)
			s.fate <- fateOver
			return
		}
		p.pending = append(p.pending, s)
		p.goroutines[id] = true
		p.play.sawGoroutine = p.play.sawGoroutine || id != p.main
		p.play.sawAfterReturn = p.play.sawAfterReturn || p.returned
	})
	select {
	case f := <-s.fate:
		return f
	case <-ctx.Done():
	}
	p.update(func() {
		if p.unqueue(s) {
			s.fate <- fateOver
		}
	})
	return <-s.fate
}

// unqueue removes a step from the pending ones, and reports whether it was there. The caller holds play.mu.
func (p *Process) unqueue(s *step) bool {
	i := slices.Index(p.pending, s)
	if i < 0 {
		return false
	}
	p.pending = slices.Delete(p.pending, i, i+1)
	if i < p.sorted {
		p.sorted--
	}
	return true
}

// update changes the process, and wakes the goroutine of the test.
func (p *Process) update(change func()) {
	p.play.mu.Lock()
	defer p.play.mu.Unlock()
	change()
	p.stalled = false
	p.play.events++
	select {
	case p.play.changed <- struct{}{}:
	default:
	}
}

// busy marks work that is not a step but waits for a server, until the caller calls done.
func (p *Process) busy() (done func()) {
	p.update(func() { p.running++ })
	return func() { p.update(func() { p.running-- }) }
}

// detach returns the context of a request that has left the process. Only the end of the schedule cancels it.
func (p *Process) detach(ctx context.Context) context.Context {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	context.AfterFunc(p.play.ctx, cancel)
	return ctx
}

// validGrants returns the locks that the process considers valid. The caller holds play.mu.
func (p *Process) validGrants() []*grant {
	return slices.DeleteFunc(slices.Clone(p.grants), func(g *grant) bool { return !g.Valid() })
}

// shownLocks is how many locks of one acquisition a story names, with their tokens.
const shownLocks = 4

// A controller makes the acquisitions of a process steps.
type controller struct{ *Process }

func (c controller) Acquiring(ctx context.Context, a testhook.Acquisition) (giveUp bool) {
	var names []string
	for _, name := range a.Names[:min(len(a.Names), shownLocks)] {
		names = append(names, strconv.Quote(name))
	}
	what := "acquires " + strings.Join(names, ", ")
	if len(a.Names) > shownLocks {
		what += fmt.Sprintf(" and %d more", len(a.Names)-shownLocks)
	}
	switch {
	case a.Shared:
		what += " as a reader"
	case a.Slots > 1:
		what += fmt.Sprintf(" (one of %d slots)", a.Slots)
	}
	f := c.await(ctx, &step{what: what, acquisition: &a})
	c.update(func() {
		if f != fateOver {
			c.running--
		}
		if f != fateSend {
			c.refused, c.missed = true, append(c.missed, a.Names...)
		}
	})
	return f == fateGiveUp
}

func (c controller) Granted(g testhook.Grant) {
	c.update(func() {
		c.grants = append(c.grants, &grant{Grant: g})
		c.mustCount = c.mustCount || slices.Contains(c.missed, g.Name)
		for _, s := range slices.Backward(c.taken) {
			if s.acquisition != nil && slices.Contains(s.acquisition.Names, g.Name) {
				if slices.Index(s.acquisition.Names, g.Name) < shownLocks {
					s.line.result = strings.TrimSpace(fmt.Sprint(s.line.result, " ", g.Token))
				}
				break
			}
		}
	})
}
