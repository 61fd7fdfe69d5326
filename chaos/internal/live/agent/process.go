package agent

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/external"
	"github.com/quorumlock/quorumlock/chaos/internal/live/resource"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/chaos/internal/workload"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/await"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// childVar is set in the environment of client processes.
const childVar = "QUORUMLOCK_CHAOS_CLIENT"

// RunClientIfChild runs a client and exits if the harness started this process as a client.
// Otherwise it does nothing. Any program that starts clients must call it at the top of main or
// TestMain.
func RunClientIfChild() {
	if os.Getenv(childVar) == "" {
		return
	}
	if err := serve(os.Stdin, os.Stdout); err != nil {
		exit(err)
	}
	os.Exit(0)
}

// Exit statuses of a client whose lock program failed or stopped replying, respectively.
const programFailed, programSilent = 3, 4

// exit prints err to standard error and exits the client process.
func exit(err error) {
	if errors.Is(err, external.ErrProgram) {
		fmt.Fprintln(os.Stderr, err)
		if errors.Is(err, chaos.ErrNoReply) {
			os.Exit(programSilent)
		}
		os.Exit(programFailed)
	}
	fmt.Fprintln(os.Stderr, "client:", err)
	os.Exit(1)
}

// process holds the state of a client process, which handles one request at a time. Only the lease
// watcher, an asynchronous write and the workload run in the background.
type process struct {
	workload.Client
	setup       setup
	clock       *clock.Skewed
	clockRate   float64
	suspended   suspension
	breakpoints *breakpoints

	lease    *lease     // latest grant, even if it has expired; nil once released
	step     chan reply // result of the request blocked at a breakpoint; nil if there is none
	sent     chan reply // result of the asynchronous write
	workload *runningWorkload
}

// serve reads the setup from in and then handles requests until EOF.
func serve(in io.Reader, out io.Writer) error {
	requests, replies := json.NewDecoder(in), json.NewEncoder(out)
	var s setup
	if err := requests.Decode(&s); err != nil {
		return fmt.Errorf("read the setup: %w", err)
	}
	p, err := newProcess(s)
	if err != nil {
		return err
	}
	if err := replies.Encode(reply{}); err != nil {
		return fmt.Errorf("reply to the setup: %w", err)
	}
	for {
		var r request
		if err := requests.Decode(&r); errors.Is(err, io.EOF) {
			return nil // the harness is done with this client; leave its lock to expire
		} else if err != nil {
			return fmt.Errorf("read a request: %w", err)
		}
		if err := replies.Encode(p.execute(r)); err != nil {
			return fmt.Errorf("write a reply: %w", err)
		}
	}
}

func newProcess(s setup) (*process, error) {
	p := &process{
		setup:       s,
		clock:       clock.NewSkewed(clock.System()),
		clockRate:   1,
		breakpoints: &breakpoints{reached: make(chan struct{}), resume: make(chan struct{})},
	}
	p.Client = workload.Client{
		Host: p, Clock: p.clock, Lock: s.Lock, TTL: s.TTL, Bare: s.Bare,
		Resource: resource.Client{URL: s.Resource, Name: s.Name},
	}
	var err error
	if s.Program != "" {
		lock := external.Open{Lock: s.Lock, TTLMS: s.TTL.Milliseconds(), Servers: s.Masters, Doublings: s.Doublings}
		p.Locker, err = external.Start(s.Program, lock, exit)
	} else {
		p.Locker, err = p.openScheme()
	}
	return p, err
}

// openScheme connects to the masters and returns a Locker for the configured scheme.
func (p *process) openScheme() (chaos.Locker, error) {
	s := p.setup
	scheme, err := schemes.ByName(s.Scheme)
	if err != nil {
		return nil, err
	}
	clients, err := s.redisClients()
	if err != nil {
		return nil, err
	}
	var all []transport.Master
	for i, client := range clients {
		all = append(all, namedMaster{transport.NewRedis(client, i+1), masters.Name(i)})
	}
	connect(clients, time.Second<<s.Doublings)
	return scheme.Open(chaos.Env{
		Masters:   all,
		At:        p.breakpoints.pass,
		Redis:     &workload.Breakpoints{RawRedis: rawRedis(clients), Masters: len(clients), Pass: p.breakpoints.pass},
		Clock:     p.clock,
		Random:    rand.Reader,
		TTL:       s.TTL,
		Client:    s.Name,
		Wait:      s.Wait,
		Connect:   func() chaos.Connection { return connection{clients[0].(*redis.Client).Conn()} },
		Doublings: s.Doublings,
	})
}

// namedMaster makes a master appear in errors under the name the scenario uses for it. It embeds
// the concrete type because an interface would hide optional methods such as Subscribe.
type namedMaster struct {
	*transport.Redis
	name string
}

func (n namedMaster) Name() string { return n.name }

// connect opens a connection to every responsive master, to mimic a long-running client.
func connect(clients []redis.UniversalClient, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	// Ignore errors here; a later command will report them.
	await.Each(clients, func(c redis.UniversalClient) error { return c.Ping(ctx).Err() })
}

// execute executes r and returns its reply.
func (p *process) execute(r request) reply {
	switch r.Do {
	case doAcquire:
		return p.runUntil(r.At, func() reply { return reply{Grant: p.acquire(r.Timeout)} })
	case doContinue:
		return p.continueStep()
	case doStepClock:
		return p.stepClock(r.Step)
	case doSetClockRate:
		return p.setClockRate(r.Rate)
	case doSuspendClock:
		return p.suspendClock()
	case doResumeClock:
		return p.resumeClock()
	case doAwaitWrite:
		if p.sent == nil {
			return failed(errors.New("no write was sent"))
		}
		return <-p.sent
	case doBenchmark:
		return p.benchmark(r.Times, max(r.Callers, 1))
	case doStartWorkload:
		return p.startWorkload(r)
	case doAwaitBreakpoint, doCheckWorkload, doEndWorkload, doAwaitWorkload:
		return p.controlWorkload(r)
	}
	if p.lease == nil {
		return failed(errors.New("the client has no lock"))
	}
	switch r.Do {
	case doCheck:
		return reply{Remaining: p.lease.hold.Remaining()}
	case doAwaitLoss:
		return reply{Lost: p.lease.awaitLoss(r.Timeout)}
	case doRead:
		found, err := p.Resource.Read(p.Credentials(p.lease.hold))
		return reply{Found: found}.withError(err)
	case doWrite:
		return p.prepareWrite(r)()
	case doSendWrite:
		write := p.prepareWrite(r)
		p.sent = make(chan reply, 1)
		go func() { p.sent <- write() }()
		return reply{}
	case doExtend:
		return p.runUntil(r.At, func() reply {
			p.breakpoints.pass(chaos.BeforeExtend)
			return reply{Grant: p.Extend(p.lease.hold, p.clockRate)}
		})
	case doRelease:
		hold := p.lease.hold
		p.lease = nil
		// Ignore the error, which varies by scheme. The masters' state shows whether a late release
		// deleted another client's lock.
		return p.runUntil(r.At, func() reply { hold.Release(context.Background()); return reply{} })
	}
	return failed(errors.New("unknown request"))
}

// prepareWrite returns a function that writes under the current grant, even if the client has a
// later one by then.
func (p *process) prepareWrite(r request) func() reply {
	to := p.Resource
	token, holder := p.Credentials(p.lease.hold)
	return func() reply {
		found, err := to.Write(token, holder, r.Base, r.Value)
		return reply{Found: found}.withError(err)
	}
}

// runUntil starts run and waits until it either returns or blocks at the breakpoint at.
func (p *process) runUntil(at chaos.Point, run func() reply) reply {
	p.breakpoints.set(at)
	p.step = make(chan reply, 1)
	go func(result chan<- reply) { result <- run() }(p.step)
	select {
	case <-p.breakpoints.reached:
		return reply{At: at}
	case result := <-p.step:
		p.step = nil
		p.breakpoints.set("")
		return result
	}
}

// continueStep unblocks the step or workload that is waiting at a breakpoint. It waits for a step's
// result but leaves a workload running in the background.
func (p *process) continueStep() reply {
	p.breakpoints.resume <- struct{}{}
	if p.step == nil {
		return reply{}
	}
	result := <-p.step
	p.step = nil
	return result
}
