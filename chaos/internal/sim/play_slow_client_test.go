package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
)

// forEachExpectedRun runs a subtest for each lock and guard that a scenario has an expectation for.
func forEachExpectedRun(t *testing.T, test func(*testing.T, *Runner, chaos.Scenario, chaos.Scheme, chaos.Guard)) {
	var r Runner
	defer r.Close()

	for _, scenario := range scenarios.All() {
		for name := range scenario.Expect {
			for _, guard := range scenario.Guards(name) {
				t.Run(fmt.Sprintf("%s/%s/%s", scenario.Name, name, guard), func(t *testing.T) {
					test(t, &r, scenario, schemeNamed(t, name), guard)
				})
			}
		}
	}
}

// The long tests repeat this with every lock and guard, and with other slowdowns.
func TestPlayCountsNoRunWhoseFaultMissedItsLeaseOrKey(t *testing.T) {
	var r Runner
	defer r.Close()
	lock := schemeNamed(t, "redlock")

	for _, scenario := range scenarios.All() {
		hasFewCalls := scenario.Items == 0
		if hasFewCalls && len(scenario.Expect[lock.Name]) > 0 {
			t.Run(scenario.Name, func(t *testing.T) {
				assertNoSlowCallMisleads(t, &r, scenario, lock, chaos.NoGuard, slowdown{delay: scenario.TTL * 3 / 2})
			})
		}
	}
}

// A lock program may discard its expired grants and retry within the same call. If that outlasts
// client 2's lease, client 1 is right to take the lock.
func TestPlayDoesNotBlameARetryThatOutlastsTheNextHoldersLease(t *testing.T) {
	var r Runner
	defer r.Close()
	scenario, err := scenarios.ByName("pause-in-acquire")
	require.NoError(t, err)
	b := retryingBackend{r.newBackend(scenario, schemeNamed(t, "redlock"), chaos.NoGuard)}

	history, verdict, _ := b.play(b, nil)

	assert.Equal(t, 1, verdict.Overlaps, "the retry must get the lock:\n%v", history)
	assert.Equal(t, chaos.Inconclusive, verdict.Outcome, "history:\n%v", history)
}

// retryingBackend is a backend whose clients retry for up to two leases if a paused attempt fails.
type retryingBackend struct{ *backend }

func (b retryingBackend) Client(number int) (chaos.BackendClient, error) {
	c, err := b.backend.Client(number)
	return retryingClient{BackendClient: c, timeout: 2 * b.scenario.TTL}, err
}

type retryingClient struct {
	chaos.BackendClient
	timeout time.Duration
}

func (c retryingClient) Continue() (*chaos.Grant, error) {
	grant, err := c.BackendClient.Continue()
	if err != nil || grant.Granted {
		return grant, err
	}
	return c.Acquire(c.timeout, "")
}

// A slowdown is what a busy machine does to a client.
type slowdown struct {
	delay     time.Duration // before one call
	roundTrip time.Duration // to the masters, from that call on
	lasts     time.Duration // how long the round trip stays slow; 0 means to the end
}

// assertNoSlowCallMisleads runs a scenario once for each call of its clients, with the slowdown at
// that call. Each run must be inconclusive, or have the story and the outcome of a run without it.
func assertNoSlowCallMisleads(
	t *testing.T, r *Runner, scenario chaos.Scenario, lock chaos.Scheme, guard chaos.Guard, slow slowdown,
) {
	want := scenario.Expect[lock.Name][guard]
	usual, _, _ := r.play(scenario, lock, guard, nil)
	for call := 1; ; call++ {
		b := &slowClientBackend{backend: r.newBackend(scenario, lock, guard), t: t, slow: slow, slowCall: call}

		history, verdict, err := b.play(b, nil)

		if b.calls < call {
			// Every call has had its turn, so nothing was slow in this final run.
			require.Equal(t, want, verdict.Outcome, "without a slowdown: %v\n%v", err, history)
			return
		}
		if verdict.Outcome != chaos.Inconclusive {
			const about = "call %d, %+v:\n%v"
			assert.Equal(t, want, verdict.Outcome, about, call, slow, history)
			assert.Subset(t, effectsOfFaults(history), effectsOfFaults(usual), about, call, slow, history)
		}
	}
}

// effectsOfFaults lists the valid leases that each fault hit, and the keys that it removed.
func effectsOfFaults(h chaos.History) (effects []string) {
	leases := map[string]time.Duration{} // their ends, by holder
	for _, e := range h {
		switch {
		case e.Kind == chaos.Began:
			fault := e.FaultName + " of " + e.Actor
			for holder, until := range leases {
				if e.At < until {
					effects = append(effects, fault+" hits the lease of "+holder)
				}
			}
			if e.KeyLost {
				effects = append(effects, fault+" removes the key")
			}
		case e.Kind == chaos.Left:
			delete(leases, e.Actor)
		case e.Until > 0:
			leases[e.Actor] = e.Until
		}
	}
	return effects
}

// slowClientBackend is a backend that slows down one client at one of its calls.
type slowClientBackend struct {
	*backend
	t        *testing.T
	slow     slowdown
	slowCall int // the number of the call to slow down, starting at 1
	calls    int // made so far by all clients
}

// beginCall counts a client's call, and applies the slowdown if it is the chosen one.
func (b *slowClientBackend) beginCall(c chaos.BackendClient) {
	b.calls++
	if b.calls != b.slowCall {
		return
	}

	b.Wait(b.slow.delay)
	if b.slow.roundTrip > 0 {
		masters := strings.Split("ABCDEF", "")[:b.world.scheme.Masters]
		oneWay := b.slow.roundTrip / 2
		_, err := c.Delay(oneWay, masters...)
		assert.NoError(b.t, err)
		if b.slow.lasts > 0 {
			b.world.kernel.spawn(&b.observer, b.slow.lasts, func() { c.Delay(0, masters...) })
		}
	}
}

func (b *slowClientBackend) Client(number int) (chaos.BackendClient, error) {
	c, err := b.backend.Client(number)
	return slowClient{BackendClient: c, backend: b}, err
}

func (b *slowClientBackend) Group() (chaos.BackendGroup, error) {
	g, err := b.backend.Group()
	return unwrappingGroup{g}, err
}

// unwrappingGroup passes the simulation's own clients to its Sentinel group, which accepts no others.
type unwrappingGroup struct{ chaos.BackendGroup }

func (g unwrappingGroup) Isolate(clients []chaos.BackendClient) (string, error) {
	var own []chaos.BackendClient
	for _, c := range clients {
		own = append(own, c.(slowClient).BackendClient)
	}
	return g.BackendGroup.Isolate(own)
}

// A slowClient reports each of its calls to the backend, which may slow it down.
type slowClient struct {
	chaos.BackendClient
	backend *slowClientBackend
}

func (c slowClient) Acquire(timeout time.Duration, at chaos.Point) (*chaos.Grant, error) {
	c.backend.beginCall(c)
	return c.BackendClient.Acquire(timeout, at)
}

func (c slowClient) Extend(at chaos.Point) (*chaos.Grant, error) {
	c.backend.beginCall(c)
	return c.BackendClient.Extend(at)
}

func (c slowClient) Release(at chaos.Point) error {
	c.backend.beginCall(c)
	return c.BackendClient.Release(at)
}

func (c slowClient) Continue() (*chaos.Grant, error) {
	c.backend.beginCall(c)
	return c.BackendClient.Continue()
}

func (c slowClient) Read() (chaos.Snapshot, error) {
	c.backend.beginCall(c)
	return c.BackendClient.Read()
}

func (c slowClient) Write(base chaos.Snapshot, value int) (chaos.Snapshot, error) {
	c.backend.beginCall(c)
	return c.BackendClient.Write(base, value)
}
