//go:build full

package simtest

import (
	"path"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/random"
)

// These tests repeat those of the other files with more seeds or at a larger scale.

func TestFullSearchFindsNoViolation(t *testing.T) { search(t, 3000) }

// The listed tests are those whose situations vary most from seed to seed.
func TestFullSituationsHoldWithMoreSeeds(t *testing.T) {
	// The -times flag multiplies the seeds of each test. Raise it for this test, and restore it afterward.
	defer func(before int) { *times = before }(*times)
	*times *= 20

	situations := []func(*testing.T){
		// races_test.go
		TestRaceHasOneWinner,
		TestRaceHasOneWinnerIfAMasterDies,
		TestRaceHasAWinnerIfClientsStop,
		TestRaceHasOneWinnerAfterAnEvenSplit,
		TestRaceHasOneWinnerForEachSlot,
		TestRaceAmongReadersAdmitsThemAll,
		TestMaximumWaitEndsAContest,
		TestContestedGrantTakesTheMastersThatARivalLeaves,

		// turns_test.go
		TestWaitersTakeTurns,
		TestWaiterGetsTheLockSoonAfterItIsFree,
		TestWaiterIsQuietWhileTheLockIsHeld,
		TestTurnEndsIfNoCallerComesBack,
		TestCallersOfOneClientEnterTogether,
		TestWaitersOutlastClientsThatStop,
		TestVanishedWaitersAreSkipped,
		TestVanishedWaitersAreSkippedBehindAnExpiredReader,
		TestVanishedWaitersWithLongRoundTripsAreSkipped,

		// slots_test.go
		TestWaitersTakeSlotsInTurn,
		TestJobsUseAllSlots,
		TestCallersTakeSlotsThatBecomeFreeTogether,
		TestBusyClientLeavesASlotToAnother,

		// readers_test.go
		TestWaitersTakeTurnsToReadAndWrite,
		TestWaiterWakesIfAllReadersThatItSawHaveFailed,
		TestReadersDoNotStarveAWriterWithoutSubscriptions,
		TestOverlappingReadersOfOneClientDoNotStarveAWriter,
		TestWriterHasPriorityOnlyWhileItWaits,
		TestReaderPassesADeadWriterButNotTheNextOne,
		TestReaderWithoutAnAgreeingQuorumTakesPriority,
		TestReaderGivesUpItsPriorityIfAnotherStaysForever,
		TestReadersOfOneClientHaveOneEntry,
		TestReadersThatNeverExtendOutlastARollingRestart,
		TestReaderThatNeverExtendsOpensTheMastersThatItMissed,

		// sets_test.go
		TestAcquireAllHoldsNoLaterLockWhileItWaits,
		TestAcquireAllDoesNotOvertakeAWaiter,
		TestAcquireAllHasAWinnerAmongCallersThatDoNotWait,
		TestAcquireAllOutlastsARivalThatGivesItsLocksBack,
		TestAcquireAllServesOverlappingSets,

		// masters_test.go
		TestRandomFaultsLeaveNoHungCallsOrKeys,
		TestRevokeNeverAllowsTwoHoldersUnderRandomFaults,
	}

	for _, test := range situations {
		t.Run(nameOf(test), test)
	}
}

// nameOf returns the name of a test function, without its package.
func nameOf(test func(*testing.T)) string {
	qualified := runtime.FuncForPC(reflect.ValueOf(test).Pointer()).Name()
	return strings.TrimPrefix(path.Ext(qualified), ".")
}

func TestFullAcquireAllSharesRoundTrips(t *testing.T) {
	const locks = 100
	testSharedRoundTrips(t, locks)
}

// The waiters that remain must each get the lock soon after it becomes free.
func TestFullAHundredVanishedWaitersAreSkipped(t *testing.T) {
	const waiters = 100
	onFiveMasters(t, seeds(6), func(s *situation) { s.skipVanished(waiters) })
}

// No caller may wait much longer than two turns of all callers, few attempts may fail, and the slots must
// seldom be idle.
func TestFullFiftyWaitersTakeSlotsInTurn(t *testing.T) {
	const clients, length = 50, 2 * second
	onFourToSixMasters(t, seeds(4), func(s *situation) { s.shareSlots(clients, length) })
}

func TestFullJobsUseAllSlots(t *testing.T) {
	onFiveMasters(t, seeds(6), func(s *situation) {
		s.runJobs(jobBatch{
			clients:     random.OneOf(s, 1, 1, 2, 5), // 1 is listed twice, so that it is twice as likely
			slots:       40,
			jobsPerSlot: 5,
			trip:        random.OneOf(s, 2*ms, 20*ms, 60*ms),
		})
	})
}

func TestFullJobsUseTheLargestNumberOfSlots(t *testing.T) {
	onFiveMasters(t, seeds(1), func(s *situation) {
		s.runJobs(jobBatch{clients: 1, slots: redlock.MaxSlots, jobsPerSlot: 2, trip: 20 * ms})
	})
}

// The waiters must make no attempts while the slots are held, and then take them all within a few round trips.
func TestFullCallersTakeSlotsThatBecomeFreeTogether(t *testing.T) {
	const slots = 30
	onFiveMasters(t, seeds(10), func(s *situation) { s.freeSlotsTogether(slots) })
}
