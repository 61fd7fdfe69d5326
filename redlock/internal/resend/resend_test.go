package resend_test

import (
	"fmt"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/internal/transport/memory"
	"github.com/quorumlock/quorumlock/redlock/internal/link"
	"github.com/quorumlock/quorumlock/redlock/internal/resend"
)

const (
	ms = time.Millisecond

	// limit is the number of releases that a retrier keeps for a master.
	limit = 1024
)

// A master records its requests. It replies at once, even with a timeout.
type master struct {
	mu       sync.Mutex
	err      error
	requests []transport.Request
	times    []time.Duration // of the requests, from the start of the test
}

// failWith makes every later request fail with err, or succeed if err is nil.
func (m *master) failWith(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.err = err
}

// received returns the requests since its last call, and their times.
func (m *master) received() ([]transport.Request, []time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	requests, times := m.requests, m.times
	m.requests, m.times = nil, nil
	return requests, times
}

// names returns the lock names in the requests that received returns.
func (m *master) names() (names []string) {
	requests, _ := m.received()
	for _, r := range requests {
		names = append(names, r.Name)
	}
	return names
}

// A fixture is a retrier with two masters, which are silent at first.
type fixture struct {
	*resend.Retrier
	link    *link.Link
	masters [2]master
}

// run runs a test in virtual time.
func run(t *testing.T, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f, start := new(fixture), time.Now()
		var masters []transport.Master
		for i := range f.masters {
			m := &f.masters[i]
			m.failWith(os.ErrDeadlineExceeded)
			reply := func(r *transport.Request) transport.Reply {
				m.mu.Lock()
				defer m.mu.Unlock()
				m.requests, m.times = append(m.requests, *r), append(m.times, time.Since(start))
				return transport.Reply{Status: transport.Done, Err: m.err}
			}
			masters = append(masters, &fake.Link{Master: fake.New(i+1, &m.mu, time.Now), Run: reply})
		}
		f.link = link.New(masters, clock.Runtime())
		defer f.link.Close(time.Minute)
		f.Retrier = resend.NewRetrier(f.link)
		test(t, f)
	})
}

// release returns the release of a lock whose key outlives the test.
func release(name string) resend.Release {
	return resend.Release{Name: name, Value: "holder of " + name, Timeout: 100 * ms, KeyLife: time.Hour}
}

// addMany adds the releases of "lock 0", "lock 1" and so on for master 0.
func (f *fixture) addMany(n int, late bool) {
	for i := range n {
		r := release(fmt.Sprint("lock ", i))
		r.Late = late
		f.Add([]int{0}, r)
	}
}

func TestRetryRepeatsTheReleaseWithTheRestOfItsHold(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		r := release("lock")
		r.Kind, r.Failed = transport.Kind{Slots: 3, Slot: 2}, true
		r.HoldEnd = f.link.Clock.Now().Boot + time.Second

		f.Add([]int{1}, r)
		time.Sleep(150 * ms)

		requests, _ := f.masters[1].received()
		assert.EqualExportedValues(t, []transport.Request{{
			Op: transport.OpRelease, Name: r.Name, Value: r.Value, Kind: r.Kind, Timeout: r.Timeout,
			Wake: true, Keep: 900 * ms, Failed: true,
		}}, requests)
		assert.Empty(t, f.masters[0].names(), "requests to the other master")
	})
}

func TestRetriesBackOffToASecondAndStopAfterTwoKeyLives(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		r := release("lock")
		r.KeyLife = 2 * time.Second

		f.Add([]int{0}, r)
		time.Sleep(time.Minute)

		_, times := f.masters[0].received()
		assert.Equal(t, []time.Duration{100 * ms, 200 * ms, 400 * ms, 800 * ms, 1600 * ms, 2600 * ms, 3600 * ms}, times)
		assert.Zero(t, f.Pending(0))
		assert.Zero(t, f.link.Work())
	})
}

func TestRetriesStopAtTheFirstAnswerUnlessARequestIsLate(t *testing.T) {
	const forTwoMinutes = 4 + 119 // four in the first second, and then one per second
	once := []string{"lock on 1"}
	tests := map[string]struct {
		answer       error
		late         []bool // for each time that the release is added
		wantRetries  int
		wantCleanups []string
	}{
		"success":                         {late: []bool{false}, wantRetries: 1, wantCleanups: once},
		"an error that needs an operator": {answer: memory.ErrCounter, late: []bool{false}, wantRetries: 1},
		"a late request":                  {late: []bool{true}, wantRetries: forTwoMinutes, wantCleanups: once},
		"one of three duplicates is late": {
			late: []bool{false, true, false}, wantRetries: forTwoMinutes, wantCleanups: once,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, f *fixture) {
				f.masters[1].failWith(test.answer)
				var cleanups []string
				r := release("lock")
				r.CleanedUp = func(name string, master int) {
					cleanups = append(cleanups, fmt.Sprint(name, " on ", master))
				}

				for _, r.Late = range test.late {
					f.Add([]int{1}, r)
				}
				time.Sleep(3 * time.Minute)

				require.Zero(t, f.Pending(1))
				assert.Len(t, f.masters[1].names(), test.wantRetries)
				assert.Equal(t, test.wantCleanups, cleanups)
			})
		})
	}
}

func TestSilentMasterGetsOneReleaseAtATimeAndTheRestOnceItAnswers(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.addMany(100, false)

		time.Sleep(time.Second)
		assert.Equal(t, []string{"lock 0", "lock 1", "lock 2", "lock 3"}, f.masters[0].names())

		f.masters[0].failWith(nil)
		time.Sleep(time.Second) // one more pass
		assert.Len(t, f.masters[0].names(), 100)
	})
}

func TestAddDropsAReleaseBeyondTheLimit(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.addMany(limit, false)

		f.Add([]int{0, 1}, release("extra"))

		assert.Equal(t, limit, f.Pending(0))
		assert.Equal(t, 1, f.Pending(1), "each master has its own limit")
		f.masters[0].failWith(nil)
		time.Sleep(time.Second)
		assert.NotContains(t, f.masters[0].names(), "extra")
	})
}

// Once the master has answered a release, further retries are only a precaution.
func TestAddEvictsAnAnsweredReleaseToMakeRoom(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.masters[0].failWith(nil)
		f.addMany(limit, true)
		time.Sleep(time.Second)
		f.masters[0].received()

		f.Add([]int{0}, release("extra"))

		assert.Equal(t, limit, f.Pending(0))
		time.Sleep(time.Second)
		names := f.masters[0].names()
		assert.Contains(t, names, "extra")
		assert.NotContains(t, names, "lock 0")
	})
}

func TestReleaseExceedsTheLimitOnlyUntilAQuorumHasAnswered(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.addMany(limit, false)
		r := release("extra")
		r.Shortfall = resend.NewShortfall(1)

		f.Add([]int{0, 1}, r)
		time.Sleep(time.Second)
		assert.Equal(t, limit+1, f.Pending(0))

		f.masters[1].failWith(nil)
		time.Sleep(2 * time.Second)
		assert.Equal(t, limit, f.Pending(0))
	})
}

func TestStopDropsAllReleases(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.Add([]int{0}, release("before"))

		f.link.Stop()
		f.Add([]int{1}, release("after"))

		assert.Zero(t, f.Pending(1))
		synctest.Wait()
		assert.Zero(t, f.Pending(0))
		assert.Zero(t, f.link.Work())
		assert.Empty(t, f.masters[0].names())
	})
}
