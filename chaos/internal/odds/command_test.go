package odds

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// The command gets the same wait as a Go client, which would repeat the job if it waited out the hold.
// Usually the hold equals the TTL, and the wait is half as long. With go-on=failover, the wait should
// also outlast the slowest failover, which requires 38 s by default, and a hold of 10 s more. However,
// the hold is capped at half of the job's period, so a frequent job gets a warning instead.
func TestCommandFromCronWaitsOutAFailoverOrWarnsThatItCannot(t *testing.T) {
	tests := []struct {
		name        string
		settings    string
		wantFlags   string
		wantWarning bool
	}{
		{
			name:      "no failover",
			settings:  "go-on=no",
			wantFlags: "--ttl 30s --min-hold 30s --skip-if-held --wait 15s",
		},
		{
			name:      "a long job, whose TTL is raised to three failovers of 32 s",
			settings:  "go-on=failover",
			wantFlags: "--ttl 96s --min-hold 96s --skip-if-held --wait 48s",
		},
		{
			name:      "a short job",
			settings:  "go-on=failover,work=2s",
			wantFlags: "--ttl 30s --min-hold 48s --skip-if-held --wait 38s",
		},
		{
			name:      "every two minutes",
			settings:  "go-on=failover,work=2s,rate=30/h",
			wantFlags: "--min-hold 48s --skip-if-held --wait 38s",
		},
		{
			name:      "every minute with a fast failover",
			settings:  "go-on=failover,work=2s,rate=1/min,down-after=5s",
			wantFlags: "--min-hold 30s --skip-if-held --wait 15s",
		},
		{
			name:        "every minute",
			settings:    "go-on=failover,work=2s,rate=1/min",
			wantFlags:   "--min-hold 30s --skip-if-held --wait 20s",
			wantWarning: true,
		},
		{
			name:        "every ten seconds",
			settings:    "go-on=failover,work=2s,rate=6/min",
			wantFlags:   "--min-hold 5s --skip-if-held --wait 2500ms",
			wantWarning: true,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			advice := commandAdvice(t, "preset=cron,"+tt.settings)

			assert.Contains(t, advice.Command, tt.wantFlags)
			assertContainsIff(t, tt.wantWarning, advice.Take, "too often to wait")
		})
	}
}

// With data=no, two holders are harmless, so a Go client could work without the lock during an outage.
// The command cannot, so the advice must give it enough masters to stay available.
func TestCommandNeverRunsAJobWithoutTheLock(t *testing.T) {
	tests := []struct {
		name string
		goOn string
		want string
	}{
		{name: "one master may be down", goOn: "yes", want: "requires three masters"},
		{name: "two masters may be down", goOn: "two", want: "requires five masters"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			advice := commandAdvice(t, "data=no,go-on="+tt.goOn)

			assert.Regexp(t, ` -- \./job$`, advice.Command, "no fallback may follow the job")
			assert.Contains(t, advice.Take, tt.want)
		})
	}
}

// commandAdvice returns the last part of the advice, which has the command line.
func commandAdvice(t *testing.T, settings string) Advice {
	t.Helper()
	advice := Table{Numbers: mustParse(t, settings)}.Advice()
	return advice[len(advice)-1]
}
