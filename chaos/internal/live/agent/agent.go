// Package agent runs each client of a scenario in a separate process, so that it can be suspended
// and killed like a real client. It is an implementation detail of the chaos harness.
//
// The harness re-executes its own binary for each client, and the child calls [RunClientIfChild].
// On the harness side, a [Client] sends requests to the child and injects faults into the process,
// its clock and its network. The client reaches each master, and the protected resource, through a
// dedicated proxy.
//
// Methods that inject a fault return a proof: a short description, for the run's history, of the
// evidence that the fault took effect.
package agent

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/external"
	"github.com/quorumlock/quorumlock/internal/servers/child"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
	"github.com/quorumlock/quorumlock/internal/servers/masters/sentinel"
)

// Config describes a client.
type Config struct {
	Name      string
	Scheme    string
	Program   string // command for an external lock program; overrides Scheme
	Lock      string // lock name
	TTL       time.Duration
	Doublings int       // see chaos.Env
	Stopwatch Stopwatch // shared by the whole run
	NoPing    bool      // the servers are not Redis masters and do not reply to PING
	Marks     bool      // the resource has chaos.GuardMark, so each holding needs a mark
	Bare      bool      // see chaos.Scenario.BareTokens
	Direct    bool      // bypass the proxies to the masters, which would slow down a benchmark

	// If Sentinel is set, the servers form a Sentinel group and the client discovers its single
	// master through the Sentinels. Wait has the same meaning as in chaos.Env.
	Sentinel *sentinel.Addresses
	Wait     time.Duration

	// IsGranted reports whether a majority of the masters have granted the lock. It is needed to
	// suspend a lock program in the middle of an acquisition.
	IsGranted func() (bool, error) `json:"-"`
}

// A Server is one of the servers that back the lock.
type Server interface {
	Name() string
	Addr() string           // host:port
	URL(addr string) string // for a client that reaches it at addr
}

// A Client is the harness's handle to a client process. It implements [chaos.BackendClient].
type Client struct {
	Config
	ctx      context.Context // the run's context
	process  *child.Dialog[reply]
	stderr   *bytes.Buffer           // valid once the process has exited
	links    map[string]*proxy.Proxy // proxies to the masters, by name
	urls     map[string]string       // proxied master URLs, by name
	resource *proxy.Proxy            // proxy to the protected resource

	// A request can be blocked at a breakpoint or, if held is set, in the network. Continue
	// unblocks it and clears stopped, waiting and held.
	stopped   bool   // suspended by Stop
	waiting   action // the blocked request, or ""
	held      bool   // the proxies are holding the blocked request's commands or their replies
	writeHeld bool   // the resource proxy is holding a write

	longestAttempt time.Duration
}

// replyTimeout is how long to wait for a reply on top of the request's own timeout.
const replyTimeout = 20 * time.Second

// Start starts a client process that uses the given servers and the resource at the given address.
// It returns once the client has connected to every responsive server, or once its lock program has
// accepted the settings. ctx is the context of the whole run; the caller must close the client when
// the run is over.
func Start[S Server](ctx context.Context, config Config, servers []S, resource string) (_ *Client, err error) {
	c := &Client{
		Config: config, ctx: ctx, stderr: new(bytes.Buffer),
		links: map[string]*proxy.Proxy{}, urls: map[string]string{},
	}
	defer func() {
		if err != nil {
			err = errors.Join(fmt.Errorf("start client %s: %w", c.Name, err), c.Close())
		}
	}()
	s, proxies := setup{Config: config}, map[string]string{}
	for _, m := range servers {
		link, err := proxy.New(m.Addr())
		if err != nil {
			return nil, err
		}
		c.links[m.Name()], c.urls[m.Name()] = link, m.URL(link.Addr())
		if config.Direct {
			s.Masters = append(s.Masters, m.URL(m.Addr()))
		} else {
			s.Masters, proxies[m.Addr()] = append(s.Masters, m.URL(link.Addr())), link.Addr()
		}
	}
	if config.Sentinel != nil {
		s.Sentinel = new(config.Sentinel.Through(proxies))
	}
	if c.resource, err = proxy.New(resource); err != nil {
		return nil, err
	}
	s.Resource = "http://" + c.resource.Addr()
	if err := c.startProcess(); err != nil {
		return nil, err
	}
	if err := c.process.Requests.Encode(s); err != nil {
		return nil, c.withStderr(err)
	}
	_, err = c.receive(request{Do: "set up"})
	return c, err
}

func (c *Client) startProcess() error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.Command(program)
	cmd.Env = append(os.Environ(), childVar+"=1")
	cmd.Stderr = c.stderr
	c.process, err = child.StartDialog(cmd, func(reply) bool { return true })
	return err
}

// send sends a request and waits for its reply.
func (c *Client) send(r request) (reply, error) {
	if err := c.process.Requests.Encode(r); err != nil {
		return reply{}, fmt.Errorf("client %s: %s: %w", c.Name, r.Do, c.withStderr(err))
	}
	return c.receive(r)
}

// sendWithFault applies fault to each link to a master, sends r without waiting for its reply, and
// returns the links.
func (c *Client) sendWithFault(r request, fault func(*proxy.Proxy)) ([]*proxy.Proxy, error) {
	links := slices.Collect(maps.Values(c.links))
	for _, link := range links {
		fault(link)
	}
	if err := c.process.Requests.Encode(r); err != nil {
		return nil, c.withStderr(err)
	}
	return links, nil
}

func (c *Client) receive(r request) (reply, error) {
	ctx, cancel := context.WithTimeout(c.ctx, r.Timeout+replyTimeout<<c.Doublings)
	defer cancel()
	select {
	case got := <-c.process.Replies:
		if got.Err != nil {
			return got, fmt.Errorf("client %s: %s: %w", c.Name, r.Do, got.Err)
		}
		return got, nil
	case <-c.process.Done():
		if status := c.process.State().ExitCode(); status == programFailed || status == programSilent {
			failure := programError{text: strings.TrimSpace(c.stderr.String()), silent: status == programSilent}
			return reply{}, fmt.Errorf("client %s: %w", c.Name, failure)
		}
		ended := fmt.Errorf("client %s exited unexpectedly during %s: %v", c.Name, r.Do, c.process.Err())
		return reply{}, c.withStderr(ended)
	case <-ctx.Done():
		return reply{}, fmt.Errorf("client %s: %s: no reply: %w", c.Name, r.Do, context.Cause(ctx))
	}
}

// A programError is a lock program failure reported by a client process. It matches
// external.ErrProgram.
type programError struct {
	text   string
	silent bool // the program did not reply in time; the error also matches chaos.ErrNoReply
}

func (e programError) Error() string { return e.text }

func (e programError) Is(target error) bool {
	return target == external.ErrProgram || e.silent && target == chaos.ErrNoReply
}

// withStderr appends the process's standard error output to err if the process has exited.
func (c *Client) withStderr(err error) error {
	if !c.process.Ended() || c.stderr.Len() == 0 {
		return err
	}
	return fmt.Errorf("%w: %s", err, strings.TrimSpace(c.stderr.String()))
}

// sendUntil sends r and returns its result. If the request blocks at the breakpoint r.At instead,
// sendUntil suspends the process there and returns a nil grant.
func (c *Client) sendUntil(r request) (*chaos.Grant, error) {
	if c.Program != "" && r.At != "" {
		return nil, c.stopProgram(request{Do: r.Do}, r.At)
	}
	got, err := c.send(r)
	switch {
	case err != nil:
		return nil, err
	case got.At != "":
		c.waiting = r.Do
		_, err := c.Stop()
		return nil, err
	case r.At != "" && got.Grant == nil:
		return nil, fmt.Errorf("client %s did not reach %s", c.Name, r.At)
	}
	return got.Grant, nil
}

// Acquire implements [chaos.BackendClient].
func (c *Client) Acquire(timeout time.Duration, at chaos.Point) (*chaos.Grant, error) {
	grant, err := c.sendUntil(request{Do: doAcquire, Timeout: timeout, At: at})
	if singleAttempt := timeout == 0; singleAttempt && grant != nil {
		c.longestAttempt = max(c.longestAttempt, grant.At-grant.Began)
	}
	return grant, err
}

// LongestAttempt returns the duration of the slowest single-attempt call to Acquire, that is, a
// call with a zero timeout. Calls that stopped at a breakpoint or returned an error do not count.
func (c *Client) LongestAttempt() time.Duration { return c.longestAttempt }

// StartAcquire begins a single attempt to acquire the lock without waiting for the result.
func (c *Client) StartAcquire() error { return c.process.Requests.Encode(request{Do: doAcquire}) }

// AwaitAcquire waits for the result of [Client.StartAcquire].
func (c *Client) AwaitAcquire() (*chaos.Grant, error) {
	got, err := c.receive(request{Do: doAcquire})
	return got.Grant, err
}

// Extend implements [chaos.BackendClient].
func (c *Client) Extend(at chaos.Point) (*chaos.Grant, error) {
	return c.sendUntil(request{Do: doExtend, At: at})
}

// StartExtend implements [chaos.ExtendingClient].
func (c *Client) StartExtend() error { return c.process.Requests.Encode(request{Do: doExtend}) }

// AwaitExtend implements [chaos.ExtendingClient].
func (c *Client) AwaitExtend() (*chaos.Grant, error) {
	got, err := c.receive(request{Do: doExtend})
	return got.Grant, err
}

// Release implements [chaos.BackendClient].
func (c *Client) Release(at chaos.Point) error {
	_, err := c.sendUntil(request{Do: doRelease, At: at})
	return err
}

// Check returns how much longer the client considers its lock valid.
func (c *Client) Check() (time.Duration, error) {
	got, err := c.send(request{Do: doCheck})
	return got.Remaining, err
}

// AwaitLoss waits for the client to notice that it lost the lock. It returns nil on timeout.
func (c *Client) AwaitLoss(timeout time.Duration) (*chaos.Loss, error) {
	got, err := c.send(request{Do: doAwaitLoss, Timeout: timeout})
	return got.Lost, err
}

// Read reads the protected resource using the client's token.
func (c *Client) Read() (chaos.Snapshot, error) {
	got, err := c.send(request{Do: doRead})
	return got.Found, err
}

// Write writes value to the protected resource. base is the snapshot the client read earlier.
func (c *Client) Write(base chaos.Snapshot, value int) (chaos.Snapshot, error) {
	got, err := c.send(request{Do: doWrite, Base: base, Value: value})
	return got.Found, err
}

// SendWrite is like Write, but the network holds the write until [Client.DeliverWrite] is called.
func (c *Client) SendWrite(base chaos.Snapshot, value int) (proof string, err error) {
	return c.holdWrite(request{Do: doSendWrite, Base: base, Value: value})
}

// holdWrite sends r, which must cause the client to write, and holds that write in the network.
func (c *Client) holdWrite(r request) (proof string, err error) {
	c.resource.Hold(proxy.Requests)
	if _, err := c.send(r); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(c.ctx, replyTimeout)
	defer cancel()
	s, err := c.resource.Await(ctx, func(s proxy.Stats) bool { return s.Requests.Held > 0 })
	if err != nil {
		return "", masters.NoEffect("the network did not intercept a write from client %s: %w", c.Name, err)
	}
	c.writeHeld = true
	return fmt.Sprintf("%d bytes are held back", s.Requests.Held), nil
}

// DeliverWrite delivers the write held by [Client.SendWrite] and returns its result.
func (c *Client) DeliverWrite() (chaos.Snapshot, error) {
	if c.resource.Stats().Requests.Held == 0 {
		return chaos.Snapshot{}, masters.NoEffect("client %s's write arrived too early", c.Name)
	}
	if err := c.ReleaseWrite(); err != nil {
		return chaos.Snapshot{}, err
	}
	got, err := c.send(request{Do: doAwaitWrite})
	return got.Found, err
}

// EndFaults heals partitions, stops holding and dropping traffic, and resumes the process if it is
// suspended. A killed client stays dead, and delays and clock faults remain in effect.
func (c *Client) EndFaults() error {
	for _, p := range c.proxies() {
		p.Heal()
	}
	deliver(c.proxies())
	if !c.stopped || c.process.Ended() {
		return nil
	}
	_, err := c.Continue()
	return err
}

// ErrPanic indicates that a client process panicked.
var ErrPanic = errors.New("panic in a client")

// panicStatus is the exit status of a Go program that panics.
const panicStatus = 2

// Close kills the process and closes its proxies. If the process panicked, the error wraps
// [ErrPanic] even if no step noticed, so that the run cannot pass.
func (c *Client) Close() error {
	var err error
	if c.process != nil {
		err = c.process.Kill(context.WithoutCancel(c.ctx))
		if err == nil && c.process.State().ExitCode() == panicStatus {
			err = c.withStderr(fmt.Errorf("client %s: %w", c.Name, ErrPanic))
		}
	}
	for _, p := range c.proxies() {
		err = errors.Join(err, p.Close())
	}
	return err
}

func (c *Client) proxies() []*proxy.Proxy {
	all := slices.Collect(maps.Values(c.links))
	if c.resource != nil {
		all = append(all, c.resource)
	}
	return all
}
