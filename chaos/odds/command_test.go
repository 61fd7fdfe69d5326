package odds

import (
	"strings"
	"testing"
)

func TestCommandFromCronWaitsOutAFailoverOrSaysThatItCannot(t *testing.T) {
	for _, c := range []struct {
		address, flags string
		warns          bool
	}{
		{"go-on=no", "--ttl 30s --min-hold 30s --skip-if-held --wait 15s", false},
		{"go-on=failover", "--ttl 96s --min-hold 96s --skip-if-held --wait 48s", false},
		{"go-on=failover,work=2s", "--ttl 30s --min-hold 48s --skip-if-held --wait 38s", false},
		{"go-on=failover,work=2s,rate=30/h", "--min-hold 48s --skip-if-held --wait 38s", false},
		{"go-on=failover,work=2s,rate=1/min,down-after=5s", "--min-hold 30s --skip-if-held --wait 15s", false},
		{"go-on=failover,work=2s,rate=1/min", "--min-hold 30s --skip-if-held --wait 20s", true},
		{"go-on=failover,work=2s,rate=6/min", "--min-hold 5s --skip-if-held --wait 2500ms", true},
	} {
		advice := Table{Numbers: mustParse(t, "preset=cron,"+c.address)}.Advice()
		got := advice[len(advice)-1]
		if !strings.Contains(got.Command, c.flags) || strings.Contains(got.Take, "too often to wait") != c.warns {
			t.Errorf("%s: want %s, and warning = %v:\n%v", c.address, c.flags, c.warns, got)
		}
	}
}

func TestCommandNeverRunsAJobWithoutTheLock(t *testing.T) {
	for goOn, needs := range map[string]string{"yes": "requires three masters", "two": "requires five masters"} {
		advice := Table{Numbers: mustParse(t, "data=no,go-on="+goOn)}.Advice()
		if got := advice[len(advice)-1]; !strings.HasSuffix(got.Command, " -- ./job") || !strings.Contains(got.Take, needs) {
			t.Errorf("go-on=%s: want the plain line, and %q:\n%v", goOn, needs, got)
		}
	}
}
