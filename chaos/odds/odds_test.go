package odds

import (
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"regexp"
	"testing"
)

func TestComputeCountsDoubleRunsOverAllNamesAndChancesForOne(t *testing.T) {
	one, many := Compute(mustParse(t, "preset=records,names=1")).Rows[0].Cells[Restart], Compute(mustParse(t, "preset=records")).Rows[0].Cells[Restart]
	if one.TwoHolders != many.TwoHolders || many.DoubleRuns < 5 || many.DoubleRuns > 8 { // as on a real server
		t.Errorf("one name: %+v; 100000: %+v", one, many)
	}
}

func TestComputeRatesARollingRestartLikeARestartOfOneRedis(t *testing.T) {
	rows := Compute(Defaults()).Rows
	for _, r := range rows {
		if got, one := r.Cells[RollingRestart].DoubleRuns, rows[0].Cells[Restart].DoubleRuns; got < one/2 || got > 2*one {
			t.Errorf("%s: %g, and one Redis %g", r.Name, got, one)
		}
	}
}

func TestComputeIgnoresTheSeed(t *testing.T) {
	a, b := Compute(mustParse(t, "cost=1e6")), Compute(mustParse(t, "cost=1e6,seed=8"))
	if !reflect.DeepEqual(a.Rows, b.Rows) || !reflect.DeepEqual(a.Advice(), b.Advice()) {
		t.Error(a.Advice(), b.Advice())
	}
}

func TestComputeAddsUpTheFaultsOfAYear(t *testing.T) {
	table := Compute(mustParse(t, "masters=2,names=10,pauses-per-year=3,partition-restarts-per-year=2,rolling-restarts-per-year=12"))
	five := table.Rows[4]
	want := 3*4*five.Cells[Pause].DoubleRuns + 2*5*five.Cells[Partition].DoubleRuns + 12*five.Cells[RollingRestart].DoubleRuns
	if five.Masters != 5 || math.Abs(five.PerYear.Unguarded.Value-want) > 1e-9 {
		t.Errorf("%s: %+v, want %v", five.Name, five.PerYear, want)
	}
	if points := table.Series[4].Points; len(points) != 5 || points[2].Incidents != *five.PerYear || points[4].Incidents.Unguarded.Value >= want {
		t.Errorf("%+v", points)
	}
}

func TestComputeHandlesExtremeNumbers(t *testing.T) {
	for _, shape := range shapes {
		for _, address := range []string{
			"rate=1/year,work=10us,lease=10ms,round-trip=1ms,lag=0,fsync=0,clients=2,masters=7,outage=1ms,pause=1ms,cost=0,server-cost=0",
			"rate=1000/s,work=300us,round-trip=100us,lease=1s,outage=1h,down-after=100ms,clients=1e6,masters=4,cost=1e15,go-on=failover",
			"lease=1day,work=1day,rate=1/week,round-trip=10s,clock-step=1year,restart=1h,lag=1h,cuts-per-year=1e5,go-on=two",
		} {
			table := Compute(mustParse(t, address+","+shape))
			_, err := json.Marshal(table)
			text := fmt.Sprint(table.Advice(), table.Grid(), table.Grid().Notes, table.Details(), table.Leases())
			if err != nil || regexp.MustCompile(`NaN|Inf|%!| -\d`).MatchString(text) {
				t.Errorf("%s,%s: %v\n%s", address, shape, err, text)
			}
		}
	}
}
