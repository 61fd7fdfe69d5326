package calendar_test

import (
	"fmt"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock/internal/calendar"
)

func mustParse(t *testing.T, spec, zoneName string) (calendar.Calendar, *time.Location) {
	t.Helper()
	zone, err := time.LoadLocation(zoneName)
	require.NoError(t, err)
	c, err := calendar.Cron(spec, zone)
	require.NoError(t, err)
	return c, zone
}

// dueTimes returns the first n due times after t. It checks that Last agrees with Next on each.
func dueTimes(t *testing.T, c calendar.Calendar, from time.Time, n int) (all []time.Time) {
	t.Helper()
	for previous := c.Last(from); len(all) < n; previous = all[len(all)-1] {
		due := c.Next(previous)
		require.Equal(t, due, c.Last(due), "at a due time")
		require.Equal(t, previous, c.Last(due.Add(-time.Nanosecond)), "just before a due time")
		all = append(all, due)
	}
	return all
}

func TestCronIsDueAsACrontabLineWouldBe(t *testing.T) {
	const friday = "2027-01-08"
	tests := []struct{ spec, from, want string }{
		{"*/20 9-10 * * *", friday, "Jan 8 09:00, Jan 8 09:20, Jan 8 09:40, Jan 8 10:00"},
		{"5,10-40/15 00 * * *", friday, "Jan 8 00:05, Jan 8 00:10, Jan 8 00:25, Jan 8 00:40, Jan 9 00:05"},
		{"*/1 9-9 * * *", friday, "Jan 8 09:00, Jan 8 09:01"},
		{"0 9 * * sun-sun", friday, "Jan 10 09:00, Jan 17 09:00"},
		{"*/60 */24 * * *", friday, "Jan 9 00:00, Jan 10 00:00"},
		{"  0\t9  * *   MON-Fri\r\n", friday, "Jan 8 09:00, Jan 11 09:00"},
		{"0 9 * * 7", friday, "Jan 10 09:00, Jan 17 09:00"},
		{"0 9 * * 6-7", friday, "Jan 9 09:00, Jan 10 09:00, Jan 16 09:00"},
		{"0 9 * * sat-sun", friday, "Jan 9 09:00, Jan 10 09:00, Jan 16 09:00"},
		{"0 9 31 * *", friday, "Jan 31 09:00, Mar 31 09:00, May 31 09:00"},
		{"0 9 1 */3 *", friday, "Apr 1 09:00, Jul 1 09:00, Oct 1 09:00, Jan 1 09:00"},
		{"0 9 * Feb mon", "2027-02-20", "Feb 22 09:00, Feb 7 09:00"},
		{"59 23 31 dec *", friday, "Dec 31 23:59, Dec 31 23:59, Dec 31 23:59"}, // across a leap year
		{"10/20 9/12 * * ?", friday, "Jan 8 09:10, Jan 8 09:30, Jan 8 09:50, Jan 8 21:10"},
		{"0 9 ? * 5/1", friday, "Jan 8 09:00, Jan 9 09:00, Jan 15 09:00"},
		{"0 9 * Sept,February Monday-Tues", friday, "Feb 1 09:00, Feb 2 09:00, Feb 8 09:00"},
		{"0 9 15,L * *", "2028-01-20", "Jan 31 09:00, Feb 15 09:00, Feb 29 09:00"},
		{"0 9 * * mon#2,7#1", friday, "Jan 11 09:00, Feb 7 09:00, Feb 8 09:00, Mar 7 09:00"},
		{"0 9 * * 5L", friday, "Jan 29 09:00, Feb 26 09:00, Mar 26 09:00, Apr 30 09:00"},
		{"0 9 * * SundayL,fri#5", friday, "Jan 29 09:00, Jan 31 09:00, Feb 28 09:00"},
		{"@hourly", friday, "Jan 8 01:00, Jan 8 02:00"},
		{" @Daily ", friday, "Jan 9 00:00, Jan 10 00:00"},
		{"@midnight", friday, "Jan 9 00:00"},
		{"@weekly", friday, "Jan 10 00:00, Jan 17 00:00"},
		{"@monthly", friday, "Feb 1 00:00, Mar 1 00:00"},
		{"@yearly", friday, "Jan 1 00:00, Jan 1 00:00"},
		{"@annually", friday, "Jan 1 00:00"},

		// In Berlin, the clocks skip 02:00 to 02:59 on March 28, and repeat it on October 31.
		{"30 2 * * *", "2027-03-27", "Mar 27 02:30, Mar 28 03:00, Mar 29 02:30"},
		{"0,30 2,3 * * *", "2027-03-28", "Mar 28 03:00, Mar 28 03:30, Mar 29 02:00"},
		{"30 * * * *", "2027-03-28", "Mar 28 00:30, Mar 28 01:30, Mar 28 03:30"},
		{"30 2 * * *", "2027-10-31", "Oct 31 02:30, Nov 1 02:30"},
		{"*/30 2 * * *", "2027-10-31", "Oct 31 02:00, Oct 31 02:30, Nov 1 02:00"},
		{"30 * * * *", "2027-10-31", "Oct 31 00:30, Oct 31 01:30, Oct 31 02:30, Oct 31 02:30, Oct 31 03:30"},
	}
	for _, tt := range tests {
		t.Run(tt.spec+" from "+tt.from, func(t *testing.T) {
			c, zone := mustParse(t, tt.spec, "Europe/Berlin")
			from, err := time.ParseInLocation(time.DateOnly, tt.from, zone)
			require.NoError(t, err)

			var got []string
			for _, due := range dueTimes(t, c, from, 1+strings.Count(tt.want, ",")) {
				got = append(got, due.Format("Jan 2 15:04"))
			}

			assert.Equal(t, tt.want, strings.Join(got, ", "))
		})
	}
}

// A daily job is due at the first moment at which the clocks have reached its time.
func TestCronIsDueOnceADayInEveryKindOfZone(t *testing.T) {
	zones := map[string]string{
		"changes at 02:00":             "America/New_York",
		"changes at midnight":          "America/Havana",
		"goes back into the last day":  "America/Santiago",
		"changes by half an hour":      "Australia/Lord_Howe",
		"changes by two hours":         "Antarctica/Troll",
		"is 14 hours ahead":            "Pacific/Kiritimati",
		"is 5 hours 45 minutes ahead":  "Asia/Kathmandu",
		"calls its winter time saving": "Europe/Dublin",
	}
	digits := func(t time.Time) string { return t.Format(time.DateTime) }
	for about, zoneName := range zones {
		for _, minutes := range []int{0, 30, 90, 120, 135, 180, 23*60 + 30} {
			t.Run(fmt.Sprint(about, " ", minutes), func(t *testing.T) {
				c, zone := mustParse(t, fmt.Sprint(minutes%60, minutes/60, " * * *"), zoneName)
				want := time.Date(2028, time.January, 1, 0, minutes, 0, 0, time.UTC)

				for _, due := range dueTimes(t, c, time.Date(2027, time.December, 31, 23, 59, 0, 0, zone), 367) {
					require.GreaterOrEqual(t, digits(due), digits(want))
					for _, earlier := range []time.Duration{time.Second, 30 * time.Minute, time.Hour, 2 * time.Hour} {
						require.Less(t, digits(due.Add(-earlier)), digits(want), "%v before %v", earlier, due)
					}
					want = want.AddDate(0, 0, 1)
				}
			})
		}
	}
}

func TestCronRefusesOtherExpressionsWithTheirCause(t *testing.T) {
	for spec, cause := range map[string]string{
		"":                      "0 fields",
		"0 3 * *":               "4 fields",
		"0 0 3 * * *":           "6 fields, but needs five",
		"0 3 * * * /bin/report": "a command",
		"CRON_TZ=UTC 0 3 * * *": "its own argument",
		"TZ=UTC 0 3 * * *":      "its own argument",
		"0 0-24 * * *":          `hour "0-24": expected`,
		"@every 1h":             "use Every",
		"@reboot":               "the shorthands are",
		"@daily 3":              "stand alone",
		"60 * * * *":            `minute "60": expected * or a number from 0 to 59`,
		"0 24 * * *":            `hour "24"`,
		"0 0 0 * *":             `day of the month "0"`,
		"0 0 1 13 *":            `month "13"`,
		"0 0 * * 8":             `weekday "8"`,
		"0 0 * * mo":            "a name such as sun",
		"0 0 * * mondays":       "a name such as sun",
		"mon * * * *":           `minute "mon"`,
		"0 0 L-3 * *":           "L must stand alone",
		"0 0 * * L":             "L must stand alone",
		"0 L * * *":             "L must stand alone",
		"0 0 L * fri":           "either of them",
		"? 0 * * *":             "? must stand alone",
		"0 0 15W * *":           "W, for the nearest weekday",
		"0 0 LW * *":            "W, for the nearest weekday",
		"H/15 * * * *":          "H and ~",
		"0 0 * * 1#6":           "from 1 to 5",
		"0 0 * * 1#0":           "from 1 to 5",
		"0 0 * * 1-5#2":         "a single weekday",
		"0 0 * jan mon#5":       "does not occur in every year",
		"1, * * * *":            `minute ""`,
		"+1 * * * *":            `minute "+1"`,
		"-1 * * * *":            `minute "-1"`,
		"*-5 * * * *":           `minute "*-5"`,
		"0 22-2 * * *":          "runs backward",
		"0 0 * * fri-mon":       "runs backward",
		"*/0 * * * *":           "step must be from 1 to 60",
		"*/90 * * * *":          "counts only within this field",
		"0 3 1-7 * mon":         "either of them",
		"0 3 1-31 * mon":        "either of them",
		"0 0 30 2 *":            "does not occur in every year",
		"0 0 29 2 *":            "does not occur in every year",
	} {
		_, err := calendar.Cron(spec, time.UTC)

		assert.ErrorContains(t, err, cause, "%q", spec)
	}
}

func TestCronRefusesAZoneThatCanDifferBetweenInstances(t *testing.T) {
	for _, zone := range []*time.Location{nil, time.Local} {
		_, err := calendar.Cron("@daily", zone)

		assert.ErrorContains(t, err, "time.LoadLocation")
	}
}

func TestCronAcceptsAZoneThatTheServiceHasMadeLocal(t *testing.T) {
	machine := time.Local
	defer func() { time.Local = machine }()
	lisbon, err := time.LoadLocation("Europe/Lisbon")
	require.NoError(t, err)
	for _, time.Local = range []*time.Location{time.UTC, lisbon} {
		_, err := calendar.Cron("@daily", time.Local)
		_, machineErr := calendar.Cron("@daily", machine)

		assert.NoError(t, err)
		assert.Error(t, machineErr)
	}
}

func TestCronRefusesALongExpressionWithoutRepeatingIt(t *testing.T) {
	_, fits := calendar.Cron("@daily"+strings.Repeat(" ", 1018), time.UTC)
	_, tooLong := calendar.Cron("@daily"+strings.Repeat(" ", 1019), time.UTC)

	assert.NoError(t, fits)
	assert.EqualError(t, tooLong, "the cron expression is 1025 bytes long; the maximum is 1024")
}

func TestCronDescribesTwoSpellingsAlike(t *testing.T) {
	short, _ := mustParse(t, "@DAILY", "Europe/Berlin")
	long, _ := mustParse(t, " 0  0 * * *", "Europe/Berlin")

	assert.Equal(t, "0 0 * * * in Europe/Berlin", short.String())
	assert.Equal(t, short.String(), long.String())
}

func BenchmarkLast(b *testing.B) {
	zone, err := time.LoadLocation("Europe/Berlin")
	require.NoError(b, err)
	for _, spec := range []string{"* * * * *", "30 2 * * mon-fri", "@yearly"} {
		b.Run(spec, func(b *testing.B) {
			c, err := calendar.Cron(spec, zone)
			require.NoError(b, err)
			now := time.Date(2027, time.December, 31, 12, 0, 0, 0, zone)
			for b.Loop() {
				c.Last(now)
			}
		})
	}
}
