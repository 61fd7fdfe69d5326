//go:build full

package liveness

import "testing"

func TestFullNothingHangsOrStaysAfterRandomFaults(t *testing.T) { search(t, 20_000, randomCalls) }

func TestFullRaceHasOneWinner(t *testing.T) { search(t, 20_000, race) }

func TestFullRaceHasAWinnerIfClientsStop(t *testing.T) { search(t, 10_000, raceWithStops) }

func TestFullWaitersTakeTurns(t *testing.T) { search(t, 1000, takeTurns) }

func TestFullWaiterGetsTheLockSoonAfterItIsFree(t *testing.T) { search(t, 10_000, handOver) }

func TestFullRaceHasOneWinnerIfAMasterDies(t *testing.T) { search(t, 20_000, raceWithADeath) }
