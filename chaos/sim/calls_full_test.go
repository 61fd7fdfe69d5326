//go:build full && !race

package sim_test

import "testing"

func TestFullRaceHasOneWinner(t *testing.T) { search(t, 20_000, race) }

func TestFullRaceHasAWinnerIfClientsStop(t *testing.T) { search(t, 10_000, raceWithStops) }

func TestFullWaitersTakeTurns(t *testing.T) { search(t, 1000, takeTurns) }

func TestFullWaiterGetsTheLockSoonAfterItIsFree(t *testing.T) { search(t, 10_000, handOver) }

func TestFullRaceHasOneWinnerIfAMasterDies(t *testing.T) { search(t, 20_000, raceWithADeath) }

func TestFullRaceHasOneWinnerForEachSlot(t *testing.T) { search(t, 5000, raceForSlots) }

func TestFullRaceHasOnlyWinnersAmongReaders(t *testing.T) { search(t, 5000, raceOfReaders) }

func TestFullWaitersTakeSlotsInTurn(t *testing.T) { search(t, 300, shareSlots) }

func TestFullWaitersTakeTurnsToReadAndWrite(t *testing.T) { search(t, 500, readAndWrite) }
