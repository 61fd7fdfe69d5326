package change

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// setups goes from one master to five, to six, and replaces one. Then it goes back to a single other one.
var setups = []Setup{newSetup("A", 1), newSetup("ABCDE", 3), newSetup("ABCDEF", 4), newSetup("BCDEFG", 4), newSetup("H", 1)}

// The first master is the slowest to answer, and its clock is ahead.
const firstAhead = 8 * time.Second

// runChanges follows the story in virtual time, and returns the fleet at its end.
func runChanges(t *testing.T, plan func(from, to Setup) []Setup, wait time.Duration) (f *fleet) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		masters := []*fake.Master{fake.New(0, &mu, func() time.Time { return time.Now().Add(firstAhead) })}
		for i := 1; i < 8; i++ {
			masters = append(masters, fake.New(i, &mu, time.Now))
		}
		clients := 0
		f = &fleet{work: 100 * time.Millisecond, connect: func(s Setup) *redlock.Client {
			clients++
			var links []transport.Master
			for _, name := range s.Masters {
				i := int(name[0] - 'A')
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
			testenv.NoError(t, err)
			return client
		}}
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

var stepWait = Times{Lease: fleetTTL, MinHold: minHold, Fastest: firstAhead}.Wait()

func TestPlannedStepsKeepAllLocksUnderLoad(t *testing.T) {
	f := runChanges(t, Plan, stepWait)
	if len(f.violations) > 0 || len(f.starved()) > 0 {
		t.Errorf("breaks: %q; starved: %q", f.violations, f.starved())
	}
	t.Logf("grants: %v", f.grants)
}

func TestFewerStepsOrWaitsBreakLocksUnderLoad(t *testing.T) {
	direct := func(_, to Setup) []Setup { return []Setup{to} }
	for want, f := range map[string]*fleet{"two holders of plain": runChanges(t, direct, 0), "a token out of order for idle": runChanges(t, Plan, 0)} {
		if !slices.ContainsFunc(f.violations, func(text string) bool { return strings.HasPrefix(text, want) }) {
			t.Errorf("want %s, got %q", want, f.violations)
		}
	}
}
