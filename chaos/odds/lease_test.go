package odds

import (
	"regexp"
	"strings"
	"testing"
)

func TestAdviceProposesALeaseThatSolvesTheProblem(t *testing.T) {
	proposal := regexp.MustCompile(`(?:Raise|Lower) the lease from .*? to (.*?),`)
	for address, want := range map[string]string{
		"preset=jobs":            "",
		"preset=leader":          "",
		"preset=leader,pause=5s": "",
		"preset=leader,pause=20s,pauses-per-year=0": "",
		"preset=cron,lease=1h":                      "",
		"go-on=failover":                            "",
		"preset=leader,pause=20s":                   "40 s",
		"preset=leader,pauses-per-year=3":           "2 min",
		"lease=1s,pause=3s":                         "10 s",
		"preset=leader,go-on=failover":              "64 s",
		"preset=leader,lease=1h":                    "2 min",
	} {
		n, got := numbers(t, address), ""
		if match := proposal.FindStringSubmatch(Table{Numbers: n}.Advice()[0].Take); match != nil {
			got = match[1]
		}
		if got != want {
			t.Errorf("%s: the advice proposes %q, want %q", address, got, want)
		}
		values := n.Values()
		values["lease"] = strings.ReplaceAll(got, " ", "")
		if better, err := Parse(values); got != "" && (err != nil || better.aboutLease() != "") {
			t.Errorf("%s: %v; the advice for %s is: %s", address, err, got, better.aboutLease())
		}
	}
}

func TestAdviceNamesAKubernetesLeaseOnlyForALeader(t *testing.T) {
	sweep(t, func(n Numbers, advice []Advice, _ string) {
		named := strings.Contains(advice[0].Take, "a Kubernetes Lease or with etcd")
		if named != (n.Shape == Leader && n.Data != OneDatabase) {
			t.Fatalf("%s: %s", n.Address(), advice[0].Take)
		}
	})
}
