//go:build full

package simtest

import (
	"path"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

func TestFullSearchFindsNoViolation(t *testing.T) { searchFor(t, 10*time.Minute) }

// The listed tests are those whose situations vary most from seed to seed.
func TestFullSituationsHoldWithMoreSeeds(t *testing.T) {
	defer func(before int) { *times = before }(*times)
	*times *= 20
	situations := []func(*testing.T){
		TestRaceHasOneWinner,
		TestRaceHasOneWinnerIfAMasterDies,
		TestRaceHasAWinnerIfClientsStop,
		TestRaceHasOneWinnerAfterAnEvenSplit,
		TestRaceHasOneWinnerForEachSlot,
		TestRaceAmongReadersAdmitsThemAll,
		TestMaximumWaitEndsAContest,
		TestContestedGrantTakesTheMastersThatARivalLeaves,
		TestWaitersTakeTurns,
		TestWaiterGetsTheLockSoonAfterItIsFree,
		TestWaiterIsQuietWhileTheLockIsHeld,
		TestTurnEndsIfNoCallerComesBack,
		TestCallersOfOneClientEnterTogether,
		TestWaitersOutlastClientsThatStop,
		TestVanishedWaitersAreSkipped,
		TestVanishedWaitersAreSkippedBehindAnExpiredReader,
		TestVanishedWaitersWithLongRoundTripsAreSkipped,
		TestWaitersTakeSlotsInTurn,
		TestJobsUseAllSlots,
		TestCallersTakeSlotsThatBecomeFreeTogether,
		TestBusyClientLeavesASlotToAnother,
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
		TestAcquireAllHoldsNoLaterLockWhileItWaits,
		TestAcquireAllDoesNotOvertakeAWaiter,
		TestAcquireAllHasAWinnerAmongCallersThatDoNotWait,
		TestAcquireAllOutlastsARivalThatGivesItsLocksBack,
		TestAcquireAllServesOverlappingSets,
		TestRandomFaultsLeaveNoHungCallsOrKeys,
		TestRevokeNeverAllowsTwoHoldersUnderRandomFaults,
	}

	for _, test := range situations {
		qualified := runtime.FuncForPC(reflect.ValueOf(test).Pointer()).Name()
		t.Run(strings.TrimPrefix(path.Ext(qualified), "."), test)
	}
}

func TestFullAcquireAllSharesRoundTrips(t *testing.T) { testSharedRoundTrips(t, 100) }

func TestFullAHundredVanishedWaitersAreSkipped(t *testing.T) {
	onFiveMasters(t, seeds(6), func(s *situation) { s.skipVanished(100) })
}

func TestFullFiftyWaitersTakeSlotsInTurn(t *testing.T) {
	onFourToSixMasters(t, seeds(4), func(s *situation) { s.shareSlots(50, 2*second) })
}

func TestFullJobsUseAllSlots(t *testing.T) {
	onFiveMasters(t, seeds(6), func(s *situation) {
		s.runJobs(jobBatch{
			clients:     oneOf(s, 1, 1, 2, 5),
			slots:       40,
			jobsPerSlot: 5,
			trip:        oneOf(s, 2*ms, 20*ms, 60*ms),
		})
	})
}

func TestFullJobsUseTheLargestNumberOfSlots(t *testing.T) {
	onFiveMasters(t, seeds(1), func(s *situation) {
		s.runJobs(jobBatch{clients: 1, slots: redlock.MaxSlots, jobsPerSlot: 2, trip: 20 * ms})
	})
}

func TestFullCallersTakeSlotsThatBecomeFreeTogether(t *testing.T) {
	onFiveMasters(t, seeds(10), func(s *situation) { s.freeSlotsTogether(30) })
}
