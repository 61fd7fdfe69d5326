//go:build long

package change

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/internal/inject"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// setups lists the configurations that the fleet goes through: the masters, one letter each, and
// the quorum.
var setups = []Setup{
	newSetup("A", 1),
	newSetup("ABCDE", 3),  // grow to five masters
	newSetup("ABCDEF", 4), // add one
	newSetup("BCDEFG", 4), // replace one
	newSetup("H", 1),      // move to a single new one
}

// masterCount is the number of masters in all setups together: A to H.
const masterCount = 8

// firstAhead is how far the clock of master A is ahead. That master is also the slowest to answer.
const firstAhead = 8 * time.Second

// noWait deploys the next step at once.
const noWait = 0

// stepWait is how long an operator is told to wait after each step.
var stepWait = Times{Lease: fleetTTL, MinHold: minHold, Fastest: firstAhead}.Wait()

func TestPlannedStepsKeepAllLocksUnderLoad(t *testing.T) {
	f := runChanges(t, Plan, stepWait)

	assert.Empty(t, f.violations)
	assert.Empty(t, f.starved(), "starved locks")
	t.Logf("grants: %v", f.grantCounts)
}

// This test and the next show that the fleet detects violations, and that both the intermediate steps
// and the waits are necessary. Without the steps, an old and a new process can win the lock named
// "plain" on quorums that share no master.
func TestSkippingStepsAllowsTwoHoldersUnderLoad(t *testing.T) {
	direct := func(_, to Setup) []Setup { return []Setup{to} }

	f := runChanges(t, direct, noWait)

	assert.Regexp(t, `(?m)^two holders of plain`, strings.Join(f.violations, "\n"))
}

// No client uses an idle lock during a change, so its counter does not reach the new masters. Without the wait,
// their clocks are still behind the token that master A's clock gave it.
func TestSkippingWaitsBreaksTokenOrderUnderLoad(t *testing.T) {
	f := runChanges(t, Plan, noWait)

	assert.Regexp(t, `(?m)^a token out of order for idle`, strings.Join(f.violations, "\n"))
}

// runChanges takes a fleet, a simulated service whose processes compete for locks, through all setups in
// virtual time. It deploys the steps that plan returns, waits after each of them, and returns the stopped fleet.
func runChanges(t *testing.T, plan func(from, to Setup) []Setup, wait time.Duration) (f *fleet) {
	synctest.Test(t, func(t *testing.T) {
		const workTime = 100 * time.Millisecond
		f = newFleet(workTime, newFakeCluster(t).connect)

		f.deploy(setups[0])
		for i := 1; i < len(setups); i++ {
			for _, step := range plan(setups[i-1], setups[i]) {
				f.deploy(step)
				time.Sleep(wait)
			}
		}
		f.stop()
		time.Sleep(time.Minute) // until all timers have ended
	})
	return f
}

// A fakeCluster has the masters A to H, in memory.
type fakeCluster struct {
	t       *testing.T
	mu      sync.Mutex // guards the masters' data
	masters []*fake.Master
	clients int // how many have connected
}

func newFakeCluster(t *testing.T) *fakeCluster {
	c := &fakeCluster{t: t}
	clockAhead := func() time.Time { return time.Now().Add(firstAhead) }
	c.masters = []*fake.Master{fake.New(0, &c.mu, clockAhead)}
	for i := 1; i < masterCount; i++ {
		c.masters = append(c.masters, fake.New(i, &c.mu, time.Now))
	}
	return c
}

// connect returns a new client with the masters and the quorum of s.
func (c *fakeCluster) connect(s Setup) *redlock.Client {
	c.clients++
	var links []transport.Master
	for _, name := range s.Masters {
		i := int(name[0] - 'A')
		// Each client has different delays of 1 to 5 ms, so that the clients win different quorums.
		delay := time.Duration(1+(i+c.clients)%5) * time.Millisecond
		if name == "A" {
			delay = 10 * time.Millisecond
		}
		links = append(links, c.link(c.masters[i], delay))
	}

	client, err := inject.NewOver(links, redlock.WithQuorum(s.Quorum), redlock.WithClock(clock.Runtime()))
	require.NoError(c.t, err)
	return client
}

// link returns a connection to m with this delay in each direction.
func (c *fakeCluster) link(m *fake.Master, delay time.Duration) *fake.Link {
	return &fake.Link{
		Master: m,
		Clock:  clock.Runtime(),
		Route:  func(time.Duration) fake.Trip { return fake.Trip{There: delay, Back: delay} },
		Run: func(r *transport.Request) transport.Reply {
			c.mu.Lock()
			defer c.mu.Unlock()
			return m.Run(r)
		},
	}
}
