package gocronlock_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/robfig/cron/v3"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock/internal/calendar"
)

// gocron parses its schedules with robfig/cron, so this module can compare that parser with the one of
// Client.Cron. The two differ on purpose around daylight saving, so the comparison is in UTC.
func TestCronOfTheClientAgreesWithRobfigCron(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	specs := []string{"@hourly", "@daily", "@midnight", "@weekly", "@monthly", "@yearly", "@annually"}
	for range 2000 {
		specs = append(specs, randomSpec(random))
	}

	for _, spec := range specs {
		theirs, err := cron.ParseStandard("TZ=UTC " + spec)
		require.NoError(t, err, spec)
		ours, err := calendar.Cron(spec, time.UTC)
		if err != nil {
			require.ErrorContains(t, err, "does not occur in every year")
			next := theirs.Next(time.Date(2029, time.January, 1, 0, 0, 0, 0, time.UTC).Add(-time.Second))
			require.NotEqual(t, 2029, next.Year(), spec)
			continue
		}

		const fourYears = 4 * 365 * 24 * time.Hour
		now := time.Date(2027, time.January, 1, 0, 0, 0, 0, time.UTC).Add(time.Duration(random.Int64N(int64(fourYears))))
		require.Equal(t, ours.Next(now), theirs.Next(ours.Last(now)), "%q: the period that contains %v", spec, now)
		for range 10 {
			next := theirs.Next(now)
			require.Equal(t, next, ours.Next(now), "%q after %v", spec, now)
			now = next
		}
	}
}

// randomSpec returns an expression that limits at most one of the day and the weekday.
func randomSpec(random *rand.Rand) string {
	fields := []string{
		randomField(random, 0, 59, ""),
		randomField(random, 0, 23, ""),
		randomField(random, 1, 31, ""),
		randomField(random, 1, 12, "jan Feb MAR apr may jun jul aug sep oct nov dec"),
		randomField(random, 0, 6, "sun Mon TUE wed thu fri sat"), // robfig/cron has no 7
	}
	fields[2+2*random.IntN(2)] = "*"
	return strings.Join(fields, strings.Repeat(" ", 1+random.IntN(2)))
}

func randomField(random *rand.Rand, first, last int, names string) string {
	spell := func(n int) string {
		if names != "" && random.IntN(2) == 0 {
			return strings.Fields(names)[n-first]
		}
		return fmt.Sprint(n)
	}
	items := make([]string, 1+random.IntN(3))
	for i := range items {
		from := first + random.IntN(last-first+1)
		span, step := spell(from)+"-"+spell(from+random.IntN(last-from+1)), fmt.Sprint("/", 1+random.IntN(last))
		items[i] = []string{"*", "*" + step, spell(from), spell(from), span, span + step}[random.IntN(6)]
	}
	return strings.Join(items, ",")
}
