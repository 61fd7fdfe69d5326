package gocronlock_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/gocronlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// gocron names an unnamed job after its function, so the three jobs here share one lock. The scheduler
// that gets the lock must run all three, and the other scheduler none.
func TestLockerRunsEachUnnamedJobOfOneFunctionOnce(t *testing.T) {
	locks := redlocktest.New(t).Client
	const schedulers, jobs = 2, 3
	var runs [jobs]atomic.Int32
	var decided atomic.Int32 // jobs that have run or were refused
	countRefusals := gocron.WithEventListeners(gocron.AfterLockError(func(uuid.UUID, string, error) { decided.Add(1) }))

	for range schedulers {
		locker := gocronlock.NewLocker(locks, time.Minute, redlock.WithMaxWait(0))
		s, err := gocron.NewScheduler(gocron.WithDistributedLocker(locker))
		require.NoError(t, err)
		defer s.Shutdown()
		for i := range runs {
			task := gocron.NewTask(func() {
				runs[i].Add(1)
				decided.Add(1)
			})
			_, err := s.NewJob(gocron.OneTimeJob(gocron.OneTimeJobStartImmediately()), task, countRefusals)
			require.NoError(t, err)
		}
		s.Start()
	}
	testenv.Eventually(t, "each job has run or was refused", func() bool { return decided.Load() == schedulers*jobs })

	for i := range runs {
		assert.Equal(t, int32(1), runs[i].Load(), "runs of job %d", i)
	}
}

func TestNewLockerRefusesADurationWithoutAUnit(t *testing.T) {
	defer func() {
		message := fmt.Sprint(recover())
		assert.Contains(t, message, "60ns", "the panic must show the value")
		assert.Contains(t, message, "unit", "the panic must name the likely mistake")
	}()

	gocronlock.NewLocker(nil, 60)
}
