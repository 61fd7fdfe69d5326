package odds

import (
	"encoding/json"
	"fmt"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Compute returns a row for each setup of servers, from the smallest to the largest, with a cell for
// each fault. A double run is a job during which a second client acquires the lock.
const rowOfOneRedis = 0

// The chance of two holders is per lock name, whereas double runs are summed over all lock names.
func TestComputeCountsDoubleRunsOverAllNamesAndChancesForOne(t *testing.T) {
	oneName := Compute(mustParse(t, "preset=records,names=1")).Rows[rowOfOneRedis].Cells[ClockJump]
	manyNames := Compute(mustParse(t, "preset=records")).Rows[rowOfOneRedis].Cells[ClockJump]

	assert.Equal(t, oneName.TwoHolders, manyNames.TwoHolders)
	assert.Positive(t, oneName.DoubleRuns)
	assert.InEpsilon(t, 100_000*oneName.DoubleRuns, manyNames.DoubleRuns, 1e-9, "the preset has 100,000 names")
}

// If all masters restart empty in quick succession, having more of them barely helps a new process.
func TestComputeRatesARollingRestartLikeARestartOfOneRedis(t *testing.T) {
	rows := Compute(mustParse(t, "shape=cron")).Rows

	oneRedis := rows[rowOfOneRedis].Cells[Restart].DoubleRuns
	require.Positive(t, oneRedis)
	for _, row := range rows {
		rolling := row.Cells[RollingRestart].DoubleRuns
		assert.GreaterOrEqual(t, rolling, oneRedis/2, row.Name)
		assert.LessOrEqual(t, rolling, 2*oneRedis, row.Name)
	}
}

func TestComputeIgnoresTheSeed(t *testing.T) {
	unseeded := Compute(mustParse(t, "cost=1e6"))
	seeded := Compute(mustParse(t, "cost=1e6,seed=8"))

	assert.Equal(t, unseeded.Rows, seeded.Rows)
	assert.Equal(t, unseeded.Advice(), seeded.Advice())
}

func TestComputeAddsUpTheFaultsOfAYear(t *testing.T) {
	const (
		clients          = 4 // the default
		masters          = 5
		rowOfFiveMasters = 4 // after one master, the two that masters=2 adds, Sentinel and three masters

		// These are numbers of faults per year.
		pausesPerClient   = 3
		restartsPerMaster = 2
		rollingRestarts   = 12
	)
	n := mustParse(t, fmt.Sprintf(
		"masters=2,names=10,pauses-per-year=%d,partition-restarts-per-year=%d,rolling-restarts-per-year=%d",
		pausesPerClient, restartsPerMaster, rollingRestarts))

	table := Compute(n)

	row := table.Rows[rowOfFiveMasters]
	require.Equal(t, masters, row.Masters)
	want := pausesPerClient*clients*row.Cells[Pause].DoubleRuns +
		restartsPerMaster*masters*row.Cells[Partition].DoubleRuns +
		rollingRestarts*row.Cells[RollingRestart].DoubleRuns
	assert.InDelta(t, want, row.PerYear.Unguarded.Value, 1e-9)

	// The series repeats that sum for 1/10, 1/3, 1, 3 and 10 times the given lease.
	byLease := table.Series[rowOfFiveMasters].Points
	require.Len(t, byLease, 5)
	givenLease, longestLease := byLease[2], byLease[4]
	assert.Equal(t, *row.PerYear, givenLease.Incidents)
	assert.Less(t, longestLease.Incidents.Unguarded.Value, want)
}

func TestComputeHandlesExtremeNumbers(t *testing.T) {
	invalidNumber := regexp.MustCompile(`NaN|Inf|%!| -\d`)
	extremes := map[string]string{
		"smallest": "rate=1/year,work=10us,lease=10ms,round-trip=1ms,lag=0,fsync=0,clients=2,masters=7," +
			"outage=1ms,pause=1ms,cost=0,server-cost=0",
		"busiest": "rate=1000/s,work=300us,round-trip=100us,lease=1s,outage=1h,down-after=100ms," +
			"clients=1e6,masters=4,cost=1e15,go-on=failover",
		"slowest": "lease=1day,work=1day,rate=1/week,round-trip=10s,clock-step=1year,restart=1h,lag=1h," +
			"cuts-per-year=1e5,go-on=two",
	}

	for name, address := range extremes {
		for _, shape := range shapes {
			t.Run(name+"/"+shape, func(t *testing.T) {
				table := Compute(mustParse(t, address+","+shape))

				_, err := json.Marshal(table) // fails for NaN and infinity
				assert.NoError(t, err)
				text := fmt.Sprint(table.Advice(), table.Availability(), table.Grid(), table.Grid().Notes, table.Details(), table.Leases())
				assert.NotRegexp(t, invalidNumber, text)
			})
		}
	}
}
