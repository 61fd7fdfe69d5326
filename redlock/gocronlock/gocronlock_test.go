package gocronlock_test

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/jonboulle/clockwork"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testproc"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/gocronlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

const (
	tick = time.Second            // how often a job is due
	work = 300 * time.Millisecond // how long a job runs
)

// These tell gocron.CronJob whether its expression has a field for seconds.
const (
	withSeconds    = true
	withoutSeconds = false
)

func TestMain(m *testing.M) {
	testproc.Main(schedulerProcess.run)
	os.Exit(masterstest.Main(m))
}

// skewedClock is a clock that is off by a constant.
type skewedClock struct {
	clockwork.Clock
	offset time.Duration
}

func (s skewedClock) Now() time.Time                  { return s.Clock.Now().Add(s.offset) }
func (s skewedClock) Since(t time.Time) time.Duration { return s.Now().Sub(t) }
func (s skewedClock) Until(t time.Time) time.Duration { return t.Sub(s.Now()) }

// startScheduler runs a job every second, on a clock that is off by offset. Each run passes its tick, in Unix
// seconds, to started.
func startScheduler(locks *redlock.Client, offset time.Duration, started func(tick int)) (gocron.Scheduler, error) {
	skewed := skewedClock{clockwork.NewRealClock(), offset}
	locker := gocronlock.NewLocker(locks, tick)
	s, err := gocron.NewScheduler(gocron.WithClock(skewed), gocron.WithDistributedLocker(locker))
	if err != nil {
		return nil, err
	}

	_, err = s.NewJob(gocron.CronJob("* * * * * *", withSeconds), gocron.NewTask(func() {
		started(int(skewed.Now().Round(tick).Unix()))
		time.Sleep(work)
	}), gocron.WithName("report"))
	s.Start()
	return s, err
}

// Three schedulers have clocks that are up to 200 ms apart, and masters restart one at a time. full_test.go also
// kills processes.
func TestLockerStartsOneJobPerTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ticks = 30
		locks := redlocktest.New(t)
		starts := make(chan int, 4*ticks) // has room for repeated jobs

		time.Sleep(tick / 2) // so that all clocks agree on the first tick
		first := int(time.Now().Unix()) + 1
		offsets := []time.Duration{-100 * time.Millisecond, 0, 100 * time.Millisecond}
		for _, offset := range offsets {
			s, err := startScheduler(locks.NewClient(), offset, func(tick int) { starts <- tick })
			require.NoError(t, err)
			defer s.Shutdown()
		}

		for i := range ticks * 3 / 2 { // each pass takes two thirds of a tick
			locks.Stop(i % redlocktest.Masters)
			time.Sleep(tick / 3)
			locks.Start(i % redlocktest.Masters)
			time.Sleep(tick / 3)
		}

		require.Len(t, starts, ticks)
		for n := range ticks {
			assert.Equal(t, first+n, <-starts, "the tick of job %d", n)
		}
	})
}
