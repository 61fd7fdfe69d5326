package odds

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// By default, a failover takes 32 s. The command's wait must be shorter than its minimum hold,
// which in turn must end before the job's next run.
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
			name:      "a long job",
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
