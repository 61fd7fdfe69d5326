package odds

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestAdviceFollowsFromTheAnswers(t *testing.T) {
	const payouts = "names=100000,work=5s,rate=0.0004/s,duplicates=0.1,data=unguarded,go-on=no,cost=5000"
	for _, c := range []struct {
		address, verdict string
		has, lacks       []string // in the rest of the advice
	}{
		{"", "One Redis if locking may stop while its server is down, otherwise three masters.", []string{"conditional update"}, nil},
		{"preset=hot,data=database,go-on=yes", "No Redis.", []string{"FOR UPDATE"}, []string{"masters", "appendfsync"}},
		{"preset=hot,data=yes,go-on=yes", "Three masters. The resource must check the token", []string{"Split it"}, nil},
		{"preset=cron,data=no,go-on=no", "One Redis.", []string{"WithMinHold", "TryAcquire", "WithAutoExtend", "WithRejoinDelay(30*time.Second)"}, nil},
		{"preset=leader,data=yes,go-on=yes", "Three masters. The resource must check", []string{"Lead with", "one master at a time", "appendfsync always"}, nil},
		{"preset=records,data=yes,go-on=two", "Five masters.", []string{Survival}, nil},
		{"round-trip=200ms,data=no,go-on=yes", "Three masters.", []string{"WithMasterTimeout(800*time.Millisecond)"}, nil},
		{"data=no,go-on=failover", "Keep your Sentinel", []string{"min-replicas-to-write 1", "min-replicas-max-lag 10", "32 s"}, []string{"only with a down-after"}},
		{"data=no,go-on=failover,down-after=8s", "Keep your Sentinel", []string{"min-replicas-max-lag 4"}, []string{"only with a down-after"}},
		{"preset=leader,go-on=failover,down-after=3s", "Keep your Sentinel", []string{"only with a down-after of 19 s"}, nil},
		{"data=unguarded,go-on=failover", "No lock makes this safe", []string{"servers: three masters.", "idempotency key"}, []string{"min-replicas"}},
		{"names=200,work=300ms,rate=1/min,lease=5s,data=no,go-on=no,cost=0.01", "One Redis.", []string{"do not pay"}, nil},
		{payouts, "No lock makes this safe", []string{"cannot tell", "clock-jumps-per-year", "a master's clock jumps less than once in", "otherwise three masters"}, nil},
		{payouts + ",clock-jumps-per-year=0", "No lock makes this safe", []string{"servers: one Redis."}, []string{"annot tell"}},
		{payouts + ",clock-jumps-per-year=1", "No lock makes this safe", []string{"servers: three masters.", "pay for themselves"}, []string{"annot tell"}},

		// A setting makes restarts safe, however many there are and whatever they cost.
		{"preset=leader,data=no,go-on=no,cost=1e9,restarts-per-year=500,power-losses-per-year=9,clock-jumps-per-year=0", "One Redis.", []string{"appendfsync always"}, nil},
		{"preset=leader,data=no,go-on=two,cost=1e6,partition-restarts-per-year=500,clock-jumps-per-year=0", "Five masters.", []string{"WithRejoinDelay"}, nil},

		// No setting does so if each restart is a failover.
		{"preset=leader,data=no,go-on=failover,restart=20s,down-after=5s,cost=1e9,restarts-per-year=500,power-losses-per-year=0," +
			"deaths-per-year=0,cuts-per-year=0,clock-jumps-per-year=0", "Three masters.", nil, nil},
		{"preset=hot,data=no,go-on=two,cost=1e9,clock-jumps-per-year=1", "Six masters.", nil, nil},
	} {
		advice := Compute(numbers(t, c.address)).Advice()
		text, ok := fmt.Sprint(advice), strings.HasPrefix(advice[0].Take, c.verdict)
		for _, want := range c.has {
			ok = ok && strings.Contains(text, want)
		}
		for _, unwanted := range c.lacks {
			ok = ok && !strings.Contains(text, unwanted)
		}
		if !ok {
			t.Errorf("%s: want %q with %q and without %q:\n%s", c.address, c.verdict, c.has, c.lacks, text)
		}
	}
}

func TestAdviceChangesAtTheFrequencyThatItNames(t *testing.T) {
	const address = "preset=leader,go-on=no,cost=30000"
	c := numbers(t, address).choose()
	for factor, want := range map[float64]string{0.99: c.row.Name, 1.01: c.ifOften.Name} {
		got := numbers(t, fmt.Sprintf("%s,clock-jumps-per-year=%g", address, factor*c.breakEven)).choose()
		if c.breakEven == 0 || got.breakEven > 0 || got.row.Name != want {
			t.Errorf("at %v times %v a year: %s, want %s", factor, c.breakEven, got.row.Name, want)
		}
	}
}

func TestSurvivalStandsInTheREADME(t *testing.T) {
	readme, err := os.ReadFile("../../README.md")
	if err != nil || !strings.Contains(sentences(string(readme)), Survival) {
		t.Errorf("%v; the README lacks: %s", err, Survival)
	}
}
