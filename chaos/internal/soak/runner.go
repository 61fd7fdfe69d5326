package soak

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/live/agent"
	"github.com/quorumlock/quorumlock/chaos/internal/live/resource"
	"github.com/quorumlock/quorumlock/chaos/internal/workload"
	"github.com/quorumlock/quorumlock/internal/await"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// A runner holds the masters, clients and protected resource of one soak.
type runner struct {
	config    Config
	stopwatch agent.Stopwatch
	journal   *journal
	ctx       context.Context         // spans the whole soak
	fail      context.CancelCauseFunc // aborts the soak
	phase     context.Context         // spans the current phase; faults are undone when it is done
	masters   []*masters.Master
	resource  *resource.Server
	clients   []*agent.Client // client n is at index n-1
}

// newRunner returns a runner that writes events to w.
func newRunner(ctx context.Context, c Config, w io.Writer) *runner {
	ctx, fail := context.WithCancelCause(ctx)
	stopwatch := agent.StartStopwatch()
	return &runner{
		config:    c,
		stopwatch: stopwatch,
		ctx:       ctx,
		phase:     ctx,
		fail:      fail,
		journal:   newJournal(w, c.Guard, stopwatch.Elapsed),
	}
}

func (r *runner) start() (err error) {
	minUptime := r.config.Scheme.RequiredUptime(r.config.TTL)
	persistence := layoutOf(r.config.Scheme.Masters).persistence()
	r.masters, err = r.config.Pool.TakeAged(r.ctx, minUptime, persistence...)
	if err != nil {
		return err
	}
	register := chaos.NewRegister(chaos.NewMemory(r.config.Guard, chaos.Counter.Initial(0)), r.journal.record)
	if r.resource, err = resource.Serve(register); err != nil {
		return err
	}
	r.clients = make([]*agent.Client, r.config.Clients)
	for i := range r.clients {
		if err := r.startClient(i + 1); err != nil {
			return err
		}
	}
	return nil
}

// startClient starts a client and its workload.
func (r *runner) startClient(number int) error {
	c, err := agent.Start(r.ctx, agent.Config{
		Name:      strconv.Itoa(number),
		Scheme:    r.config.Scheme.Name,
		Lock:      r.config.Pool.Lock(),
		TTL:       r.config.TTL,
		Doublings: r.config.doublings,
		Stopwatch: r.stopwatch,
		Marks:     r.config.Guard == chaos.GuardMark,
	}, r.masters, r.resource.Addr())
	if err != nil {
		return err
	}
	r.clients[number-1] = c
	return startWorkload(c)
}

// startWorkload starts a workload that increments the counter until EndWorkload is called.
func startWorkload(c *agent.Client) error {
	_, err := c.StartWorkload(chaos.Counter, math.MaxInt, "")
	return err
}

// runPhase injects a phase's faults and waits until they have all been undone.
func (r *runner) runPhase(number int, length time.Duration) error {
	phase, cancel := context.WithTimeout(r.ctx, length)
	defer cancel()
	r.phase = phase
	plan := r.config.plan(number)
	for _, f := range plan {
		r.journal.record(chaos.Event{Kind: chaos.Said, Text: fmt.Sprintf("planned for phase %d: %v", number, f)})
	}
	r.injectAll(plan)
	return context.Cause(r.ctx)
}

// injectAll injects the planned faults until the phase is over. Each client's faults run
// sequentially, as do those of the masters as a group.
func (r *runner) injectAll(plan []Fault) {
	start := r.stopwatch.Elapsed()
	queues := make([][]Fault, 1+r.config.Clients) // queue 0 is for the masters
	for _, f := range plan {
		queues[f.Client] = append(queues[f.Client], f)
	}
	var injecting sync.WaitGroup
	for _, queue := range queues {
		injecting.Go(func() {
			for _, f := range queue {
				r.wait(start + f.At - r.stopwatch.Elapsed())
				if r.phase.Err() != nil {
					return
				}
				if err := r.inject(f); err != nil {
					r.fail(fmt.Errorf("%v: %w", f, err))
					return
				}
			}
		})
	}
	injecting.Wait()
}

// inject injects f and later undoes it. It returns an error only if the harness fails; ineffective
// and unsupported faults are merely counted. Once a kind of fault has proved unsupported, inject
// skips it.
func (r *runner) inject(f Fault) error {
	kind := kindOf(f)
	if _, excluded := r.journal.counts().Excluded[kind.name]; excluded {
		return nil
	}
	err := r.runFault(kind, f)
	switch {
	case errors.Is(err, masters.ErrUnsupported):
		r.journal.count(func(c *Counts) { c.Excluded[kind.name] = err.Error() })
		return nil
	case errors.Is(err, masters.ErrNoEffect):
		r.journal.record(chaos.Event{Kind: chaos.Said, Text: kind.name + ": " + err.Error()})
		r.journal.count(func(c *Counts) { c.Ineffective[kind.name]++ })
		return nil
	}
	return err
}

// runFault injects, undoes and verifies f, and records each step as it happens. It counts the fault
// as soon as its effect is proved.
func (r *runner) runFault(kind kind, f Fault) error {
	countFault := func(c *Counts) { c.Faults[kind.name]++ }
	event := chaos.Event{Actor: strconv.Itoa(f.Client), Kind: chaos.Began, Fault: kind.fault}
	if kind.targetsMaster {
		event.Actor = f.Masters[0]
	}
	proof, err := kind.inject(r, f)
	if err == nil {
		event.Text = f.details() + ": " + proof
		r.journal.record(event)
		if kind.verify == nil {
			r.journal.count(countFault)
		}
	}

	if kind.undo != nil && (err == nil || kind.undoAlways) {
		if err == nil && r.wait(f.For) && kind.outlivesLease {
			r.journal.count(func(c *Counts) { c.Expiries++ })
		}
		err = errors.Join(err, kind.undo(r, f))
	}
	if err != nil {
		return err
	}
	event.Kind, event.Text = chaos.Ended, kind.name+": cleared"
	r.journal.record(event)

	if kind.verify != nil {
		if proof, err = kind.verify(r, f); err != nil {
			return err
		}
		r.journal.record(chaos.Event{Actor: event.Actor, Kind: chaos.Said, Text: kind.name + ": " + proof})
		r.journal.count(countFault)
	}
	return nil
}

// wait sleeps for d or until the phase is over, and reports whether the full duration elapsed.
func (r *runner) wait(d time.Duration) bool { return await.Sleep(r.phase, d) == nil }

// quietTime returns the length of the fault-free gap between phases. It is long enough for every
// packet to arrive and for every acquisition attempt begun under a fault to finish, since an
// attempt lasts at most one lease.
func (r *runner) quietTime() time.Duration { return 3*r.config.TTL + 2*maxDelay(r.config.TTL) }

// awaitRecovery waits until the previous phase can no longer affect the next:
//   - every client has a chance to acquire the lock,
//   - no token is ahead of the wall clock, and
//   - every master has counted a grant issued after the phase, so none is missing the largest
//     token.
//
// Unresponsive masters are retried, because a reply can take many seconds on a busy machine. If no
// client writes within chaos.MaxWait leases, awaitRecovery records a GaveUp event and returns nil.
func (r *runner) awaitRecovery() error {
	r.phase = r.ctx
	r.wait(r.quietTime())
	if err := context.Cause(r.ctx); err != nil {
		return err
	}
	for i := range r.clients {
		if err := r.restartWorkload(i + 1); err != nil {
			return err
		}
	}
	if ahead := r.tokensAhead(); ahead > 0 {
		r.wait(ahead + r.config.TTL) // the last holder may not have used its token
	}
	before := r.journal.counts()
	largest := before.Largest()
	for end := r.stopwatch.Elapsed() + chaos.MaxWait*r.config.TTL; ; r.wait(r.config.TTL / 20) {
		counterErr := r.checkCounters(largest)
		switch now := r.journal.counts(); {
		case r.ctx.Err() != nil:
			return context.Cause(r.ctx)
		case counterErr == nil && now.Writes > before.Writes:
			return nil
		case r.stopwatch.Elapsed() < end:
			// Keep waiting.
		case now.Writes == before.Writes:
			r.journal.record(chaos.Event{
				Kind: chaos.GaveUp,
				Text: "no client can get the lock, although all faults have been cleared",
			})
			return nil
		default:
			return fmt.Errorf("a master's counter did not catch up within %d leases: %w", chaos.MaxWait, counterErr)
		}
	}
}

// tokensAhead returns how far the largest token, read as a timestamp, is ahead of the wall clock.
func (r *runner) tokensAhead() time.Duration {
	counts := r.journal.counts()
	return time.Until(time.UnixMicro(int64(counts.Largest())))
}

// checkCounters returns an error unless every master's counter exceeds token. It skips the check
// for schemes without tokens, which have no counters. It also skips it if client clocks are never
// stepped: a master may then safely miss the largest token, and another tool may have taken it
// down.
func (r *runner) checkCounters(token redlock.Token) error {
	if token == 0 || r.config.KeepClientClocks {
		return nil
	}
	for _, m := range r.masters {
		counter, err := m.Client().Get(r.ctx, transport.CounterKey(r.config.Pool.Lock())).Int64()
		if err != nil && !errors.Is(err, redis.Nil) {
			return fmt.Errorf("master %s: %w", m.Name(), err)
		}
		if counter <= token {
			return fmt.Errorf("master %s: its counter is %d, but the largest token was %d", m.Name(), counter, token)
		}
	}
	return nil
}

// restartWorkload checks whether a client has given up and, if so, records the event and restarts
// its workload.
func (r *runner) restartWorkload(number int) error {
	c := r.clients[number-1]
	err := c.CheckWorkload()
	if !errors.Is(err, workload.ErrGaveUp) {
		return err
	}
	r.journal.record(chaos.Event{Actor: c.Name, Kind: chaos.GaveUp})
	return startWorkload(c)
}

func (r *runner) endWorkloads() error { return await.Each(r.clients, (*agent.Client).EndWorkload) }

// close shuts down the clients and returns the masters to the pool. If keepLogs is true, it saves
// the server logs first.
func (r *runner) close(keepLogs bool) error {
	var errs []error
	for _, c := range r.clients {
		if c != nil {
			errs = append(errs, c.Close())
		}
	}
	if r.resource != nil {
		errs = append(errs, r.resource.Close())
	}
	for _, m := range r.masters {
		if log := m.Log(); keepLogs && log != "" {
			errs = append(errs, os.WriteFile(filepath.Join(r.config.Folder, m.Name()+".log"), []byte(log), 0o644))
		}
	}
	return errors.Join(append(errs, r.config.Pool.Return(r.masters))...)
}
