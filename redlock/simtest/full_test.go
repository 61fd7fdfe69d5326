//go:build full

package simtest

import (
	"path"
	"reflect"
	"runtime"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

func TestFullSearchFindsNoViolation(t *testing.T) { searchFor(t, 10*time.Minute) }

// The list has the situations that differ much from seed to seed.
func TestFullSituationsHoldWithMoreSeeds(t *testing.T) {
	defer func(before int) { *times = before }(*times)
	*times *= 20
	for _, test := range []func(*testing.T){
		TestRaceHasOneWinner, TestRaceHasOneWinnerIfAMasterDies, TestRaceHasAWinnerIfClientsStop, TestRaceHasOneWinnerAfterAnEvenSplit,
		TestRaceHasOneWinnerForEachSlot, TestRaceAmongReadersAdmitsThemAll, TestMaximumWaitEndsAContest,
		TestContestedGrantTakesTheMastersThatARivalLeaves, TestWaitersTakeTurns, TestWaiterGetsTheLockSoonAfterItIsFree,
		TestWaiterIsQuietWhileTheLockIsHeld, TestTurnEndsIfNoCallerComesBack, TestCallersOfOneClientEnterTogether,
		TestWaitersOutlastClientsThatStop, TestVanishedWaitersAreSkipped,
		TestVanishedWaitersAreSkippedBehindAnExpiredReader, TestVanishedWaitersWithLongRoundTripsAreSkipped, TestWaitersTakeSlotsInTurn,
		TestJobsUseAllSlots, TestCallersTakeSlotsThatBecomeFreeTogether, TestBusyClientLeavesASlotToAnother,
		TestWaitersTakeTurnsToReadAndWrite, TestWaiterWakesIfAllReadersThatItSawHaveFailed, TestReadersDoNotStarveAWriterWithoutSubscriptions,
		TestOverlappingReadersOfOneClientDoNotStarveAWriter, TestWriterHasPriorityOnlyWhileItWaits,
		TestReaderPassesADeadWriterButNotTheNextOne, TestReaderWithoutAnAgreeingQuorumTakesPriority,
		TestReaderGivesUpItsPriorityIfAnotherStaysForever, TestReadersOfOneClientHaveOneEntry,
		TestReadersThatNeverExtendOutlastARollingRestart, TestReaderThatNeverExtendsOpensTheMastersThatItMissed,
		TestAcquireAllHoldsNoLaterLockWhileItWaits, TestAcquireAllDoesNotOvertakeAWaiter, TestAcquireAllHasAWinnerAmongCallersThatDoNotWait,
		TestAcquireAllOutlastsARivalThatGivesItsLocksBack, TestAcquireAllServesOverlappingSets, TestRandomFaultsLeaveNoHungCallsOrKeys,
		TestRevokeNeverAllowsTwoHoldersUnderRandomFaults,
	} {
		t.Run(path.Ext(runtime.FuncForPC(reflect.ValueOf(test).Pointer()).Name())[1:], test)
	}
}

func TestFullAcquireAllSharesRoundTrips(t *testing.T) { testSharedRoundTrips(t, 100) }

func TestFullAHundredVanishedWaitersAreSkipped(t *testing.T) {
	onFiveMasters(t, 6, func(s *situation) { s.skipVanished(100) })
}

func TestFullFiftyWaitersTakeSlotsInTurn(t *testing.T) {
	onFourToSixMasters(t, 4, func(s *situation) { s.shareSlots(50, 2*second) })
}

func TestFullJobsUseAllSlots(t *testing.T) {
	onFiveMasters(t, 6, func(s *situation) { s.runJobs(oneOf(s, 1, 1, 2, 5), 40, 5, oneOf(s, 2*ms, 20*ms, 60*ms)) })
}

func TestFullJobsUseTheLargestNumberOfSlots(t *testing.T) {
	onFiveMasters(t, 1, func(s *situation) { s.runJobs(1, redlock.MaxSlots, 2, 20*ms) })
}

func TestFullCallersTakeSlotsThatBecomeFreeTogether(t *testing.T) {
	onFiveMasters(t, 10, func(s *situation) { s.freeSlotsTogether(30) })
}
