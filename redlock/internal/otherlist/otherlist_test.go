package otherlist_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/diagnosis"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock/internal/link"
	"github.com/quorumlock/quorumlock/redlock/internal/otherlist"
)

// A list judges a holder by its value: "misfit" proves a conflict, "fits" rules one out, and any other value is
// inconclusive. Package diagnosis tests how real values are judged.
type list struct {
	otherlist.List

	// watchFinds is the result of Watch.
	watchFinds *diagnosis.Finding

	// watched receives the keys passed to Watch.
	watched chan string
}

var (
	byValue  = &diagnosis.Finding{Err: errors.New("found by its value")}
	byWatch  = &diagnosis.Finding{Err: errors.New("found by watching")}
	bySearch = &diagnosis.Finding{Err: errors.New("found by searching")}
)

func (*list) Fits(_ int, value string) bool { return value == "fits" }

func (*list) Misfit(_ int, _, value string) *diagnosis.Finding {
	if value == "misfit" {
		return byValue
	}
	return nil
}

func (l *list) Watch(_ context.Context, _ int, keys []string, _ time.Duration) *diagnosis.Finding {
	l.watched <- keys[0]
	return l.watchFinds
}

func (*list) Search(context.Context, diagnosis.Health, int, []string) *diagnosis.Finding {
	return bySearch
}

type fixture struct {
	*otherlist.Watcher
	list   *list
	link   *link.Link
	logged chan string
}

func withWatcher(t *testing.T, test func(*testing.T, fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := fixture{
			list:   &list{watched: make(chan string, 100)},
			link:   link.New(nil, clock.Runtime()),
			logged: make(chan string, 100),
		}
		defer f.link.Stop()
		f.Watcher = otherlist.NewWatcher(f.link, sendTo(f.logged))
		f.List = f.list
		test(t, f)
	})
}

func sendTo(reports chan string) func(string, error) {
	return func(name string, err error) { reports <- name + ": " + err.Error() }
}

// drain returns what the background work has sent to ch since the last call.
func drain(ch chan string) (all []string) {
	synctest.Wait()
	for len(ch) > 0 {
		all = append(all, <-ch)
	}
	return all
}

func heldBy(holder string) *transport.Reply {
	return &transport.Reply{Status: transport.Held, Holder: holder}
}

var (
	wanted = otherlist.Lock{Name: "lock"}
	held   = otherlist.Lock{Name: "lock", Held: true}
)

func TestScreenReturnsOnlyTheMisfitsInAReply(t *testing.T) {
	withWatcher(t, func(t *testing.T, f fixture) {
		slots := &transport.Reply{Survey: &transport.Survey{Holders: []string{"fits", "", "misfit"}}}

		assert.Empty(t, f.Screen(wanted, 0, heldBy("fits")))
		assert.Empty(t, f.Screen(wanted, 0, heldBy("inconclusive")))
		assert.Equal(t, []string{"misfit"}, f.Screen(wanted, 0, heldBy("misfit")))
		assert.Equal(t, []string{"misfit"}, f.Screen(wanted, 0, slots))

		f.List = nil
		assert.Empty(t, f.Screen(wanted, 0, heldBy("misfit")), "without a list")
	})
}

func TestScreenReportsALockOnceAMinute(t *testing.T) {
	withWatcher(t, func(t *testing.T, f fixture) {
		f.Screen(wanted, 0, heldBy("misfit"))
		assert.Equal(t, []string{"lock: found by its value"}, drain(f.logged))

		time.Sleep(time.Minute)
		assert.NotEmpty(t, f.Screen(wanted, 0, heldBy("misfit")), "a known misfit is still returned")
		assert.Empty(t, drain(f.logged))

		time.Sleep(time.Second)
		f.Screen(wanted, 0, heldBy("misfit"))
		assert.Len(t, drain(f.logged), 1)
	})
}

// A short-lived job may close its client before the reply arrives.
func TestScreenUsesTheLocksOwnReportEvenWhileTheClientCloses(t *testing.T) {
	withWatcher(t, func(t *testing.T, f fixture) {
		reports := make(chan string, 1)
		f.link.Stop()

		f.Screen(otherlist.Lock{Name: "lock", Report: sendTo(reports)}, 0, heldBy("misfit"))

		assert.Len(t, drain(reports), 1)
		assert.Empty(t, drain(f.logged))
	})
}

func TestScreenBoundsItsReportsAndWatches(t *testing.T) {
	withWatcher(t, func(t *testing.T, f fixture) {
		for i := range 50 {
			lock := otherlist.Lock{Name: fmt.Sprint(i), Held: true}
			f.Screen(lock, 0, heldBy("misfit"))
			f.Screen(lock, 0, heldBy("inconclusive"))
		}

		assert.Len(t, drain(f.logged), 16)
		assert.Len(t, drain(f.list.watched), 4)
	})
}

func TestScreenWatchesOnlyAnInconclusiveKeyThatRefusesAHolder(t *testing.T) {
	withWatcher(t, func(t *testing.T, f fixture) {
		f.list.watchFinds = byWatch

		f.Screen(wanted, 0, heldBy("inconclusive"))
		f.Screen(held, 0, heldBy("fits"))
		f.Screen(held, 0, &transport.Reply{Status: transport.Gone})
		assert.Empty(t, drain(f.list.watched))

		f.Screen(otherlist.Lock{Name: "lock", Slot: 2, Held: true}, 0, heldBy("inconclusive"))
		assert.Equal(t, []string{transport.SlotKey("lock", 2)}, drain(f.list.watched))
		assert.Equal(t, []string{"lock: found by watching"}, drain(f.logged))
	})
}

func TestScreenWatchesAKeyOnceASecond(t *testing.T) {
	withWatcher(t, func(t *testing.T, f fixture) {
		for range 3 { // at 0, 0.6 and 1.2 s
			f.Screen(held, 0, heldBy("inconclusive"))
			time.Sleep(600 * time.Millisecond)
		}

		assert.Len(t, drain(f.list.watched), 2)
		assert.Empty(t, drain(f.logged), "the watches found nothing")
	})
}

func TestSightingsListsTheMastersThatShowedAMisfitInTheLastMinute(t *testing.T) {
	withWatcher(t, func(t *testing.T, f fixture) {
		f.Screen(wanted, 3, heldBy("misfit"))
		f.Screen(wanted, 2, heldBy("fits"))
		time.Sleep(time.Minute)
		f.NoteSighting(1, f.link.Clock.Now())
		assert.Equal(t, []int{1, 3}, f.Sightings(f.link.Clock.Now()))

		time.Sleep(time.Second)
		assert.Equal(t, []int{1}, f.Sightings(f.link.Clock.Now()))
	})
}

func TestSearchPrefersAFindingOfTheLastMinute(t *testing.T) {
	withWatcher(t, func(t *testing.T, f fixture) {
		f.Screen(wanted, 0, heldBy("misfit"))
		assert.Equal(t, byValue, f.Search(t.Context(), diagnosis.Health{}, 3, nil))

		time.Sleep(time.Minute + time.Second)
		assert.Equal(t, bySearch, f.Search(t.Context(), diagnosis.Health{}, 3, nil))
	})
}
