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
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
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

// runChanges takes a fleet through all setups in virtual time, and returns the stopped fleet. It
// deploys the steps that plan returns, and waits after each of them.
func runChanges(t *testing.T, plan func(from, to Setup) []Setup, wait time.Duration) (f *fleet) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		masters := []*fake.Master{fake.New(0, &mu, func() time.Time { return time.Now().Add(firstAhead) })}
		for i := 1; i < masterCount; i++ {
			masters = append(masters, fake.New(i, &mu, time.Now))
		}

		clients := 0
		f = newFleet(100*time.Millisecond, func(s Setup) *redlock.Client {
			clients++
			var links []transport.Master
			for _, name := range s.Masters {
				i := int(name[0] - 'A')
				// Each client has different delays of 1 to 5 ms, so that the clients win different quorums.
				delay := time.Duration(1+(i+clients)%5) * time.Millisecond
				if i == 0 {
					delay = 10 * time.Millisecond
				}
				links = append(links, &fake.Link{
					Master: masters[i], Clock: clock.Runtime(),
					Route: func(time.Duration) fake.Trip { return fake.Trip{There: delay, Back: delay} },
					Run: func(r *transport.Request) transport.Reply {
						mu.Lock()
						defer mu.Unlock()
						return masters[i].Run(r)
					},
				})
			}
			client, err := redlock.NewOver(links, redlock.WithQuorum(s.Quorum), redlock.WithClock(clock.Runtime()))
			require.NoError(t, err)
			return client
		})

		f.deploy(setups[0])
		for i, to := range setups[1:] {
			for _, step := range plan(setups[i], to) {
				f.deploy(step)
				time.Sleep(wait)
			}
		}
		f.stop()
		time.Sleep(time.Minute) // until all timers have ended
	})
	return f
}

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
// and the waits are necessary.
func TestSkippingStepsAllowsTwoHoldersUnderLoad(t *testing.T) {
	direct := func(_, to Setup) []Setup { return []Setup{to} }

	f := runChanges(t, direct, noWait)

	assert.Regexp(t, `(?m)^two holders of plain`, strings.Join(f.violations, "\n"))
}

func TestSkippingWaitsBreaksTokenOrderUnderLoad(t *testing.T) {
	f := runChanges(t, Plan, noWait)

	assert.Regexp(t, `(?m)^a token out of order for idle`, strings.Join(f.violations, "\n"))
}
