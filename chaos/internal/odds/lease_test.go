package odds

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The settings in these tests rely on a few defaults. The lease is 30 s, or 15 s with preset=leader.
// A pause takes 1 min, but is a reason to raise the lease only if the user gives its length or its
// frequency. With go-on=failover, the lock runs on Sentinel, whose failover takes 32 s.

// leaseProposal matches advice to change the lease, and captures the proposed lease.
var leaseProposal = regexp.MustCompile(`(?:Raise|Lower) the lease from .*? to (.*?),`)

// verdictTextOf returns the first part of the advice, which has any proposal to change the lease.
func verdictTextOf(advice []Advice) string { return advice[0].Take }

// settingsOf returns the last three parts of the advice, which configure the servers, the client
// and the command.
func settingsOf(advice []Advice) []Advice { return advice[len(advice)-3:] }

func TestAdviceKeepsASuitableLease(t *testing.T) {
	tests := []struct {
		name     string
		settings string
	}{
		{name: "the defaults for jobs", settings: "preset=jobs"},
		{name: "the defaults for a leader", settings: "preset=leader"},
		{name: "the lease is three times the pause", settings: "preset=leader,pause=5s"},
		{name: "a long pause never happens", settings: "preset=leader,pause=20s,pauses-per-year=0"},
		{name: "a long lease that no client waits for", settings: "preset=cron,lease=1h"},
		{name: "a short job needs no extension during a failover", settings: "go-on=failover"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			advice := Table{Numbers: mustParse(t, tt.settings)}.Advice()

			assert.NotRegexp(t, leaseProposal, verdictTextOf(advice))
		})
	}
}

// The proposed lease is about three times the pause or failover that it must outlast. It solves the
// problem if a user who adopts it gets no further proposal.
func TestAdviceProposesALeaseThatSolvesTheProblem(t *testing.T) {
	tests := []struct {
		name      string
		settings  string
		wantLease string
	}{
		{
			name:      "a pause outlasts the lease",
			settings:  "preset=leader,pause=20s",
			wantLease: "1 min",
		},
		{
			name:      "the default pause is frequent",
			settings:  "preset=leader,pauses-per-year=3",
			wantLease: "3 min",
		},
		{
			name:      "a short pause outlasts a shorter lease",
			settings:  "lease=1s,pause=3s",
			wantLease: "10 s",
		},
		{
			name:      "a failover outlasts the lease",
			settings:  "preset=leader,go-on=failover",
			wantLease: "96 s",
		},
		{
			name:      "the lease is needlessly long",
			settings:  "preset=leader,lease=1h",
			wantLease: "3 min",
		},
		{
			name:      "the lease is twice the failover",
			settings:  "preset=leader,go-on=failover,lease=64s",
			wantLease: "96 s",
		},
		{
			name:      "the lease is just too short",
			settings:  "preset=leader,go-on=failover,lease=95s",
			wantLease: "96 s",
		},
		{
			name:      "a failover is longer than a pause",
			settings:  "preset=leader,go-on=failover,pause=20s",
			wantLease: "96 s",
		},
		{
			name:      "a failover outlasts the lease of a cron job",
			settings:  "preset=cron,go-on=failover",
			wantLease: "96 s",
		},
		{
			name:      "the lease is too long even for a slow failover",
			settings:  "go-on=failover,lease=2h,down-after=5min",
			wantLease: "16 min",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			n := mustParse(t, tt.settings)

			advice := Table{Numbers: n}.Advice()

			proposal := leaseProposal.FindStringSubmatch(verdictTextOf(advice))
			require.NotNil(t, proposal, "no lease is proposed: %s", verdictTextOf(advice))
			require.Equal(t, tt.wantLease, proposal[1])
			isRaise := strings.HasPrefix(proposal[0], "Raise")
			assertContainsIff(t, isRaise, verdictTextOf(advice), "A dead holder then blocks others for up to "+tt.wantLease)

			// Follow the advice, and ask again.
			values := n.Values()
			values["lease"] = strings.ReplaceAll(tt.wantLease, " ", "")
			improved, err := Parse(values)
			require.NoError(t, err)
			next := Table{Numbers: improved}.Advice()

			assert.NotRegexp(t, leaseProposal, verdictTextOf(next))
			assert.Equal(t, settingsOf(next), settingsOf(advice),
				"the first advice must already show the settings for the proposed lease")
		})
	}
}

func TestAdviceNamesTheReasonThatProducedItsLease(t *testing.T) {
	tests := []struct {
		name  string
		pause string
		want  string
	}{
		{name: "the failover is longer", pause: "4s", want: "96 s, so that it outlasts a failover"},
		{name: "the pause is longer", pause: "40s", want: "outlasts a pause of 40 s"},
		{name: "the pause has the default length", pause: "1min,pauses-per-year=1", want: "outlasts an assumed pause of 1 min"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			n := mustParse(t, "preset=leader,go-on=failover,lease=5s,pause="+tt.pause)

			advice := Table{Numbers: n}.Advice()

			assert.Contains(t, verdictTextOf(advice), tt.want)
		})
	}
}

func TestAdviceNamesKubernetesOnlyForALeader(t *testing.T) {
	forEachAdvice(t, func(n Numbers, advice []Advice, _ string) {
		isLeaderOnRedis := n.Shape == Leader && n.Data != OneDatabase
		assertContainsIff(t, isLeaderOnRedis, verdictTextOf(advice), "Kubernetes or etcd")
	})
}

func TestAdviceKeepsItsChoiceWithTheLeaseThatItProposes(t *testing.T) {
	all := []string{"data=unguarded"}
	for _, alternatives := range []string{
		"preset=leader preset=records preset=records,work=1min",
		"go-on=no go-on=failover go-on=failover,down-after=5s",
		"lease=1s lease=10s lease=1h",
		"pauses-per-year=0 pause=3s pause=5min",
		"clock-jumps-per-year=0 clock-jumps-per-year=2",
		"cost=50 cost=500",
	} {
		var combined []string
		for _, settings := range all {
			for setting := range strings.FieldsSeq(alternatives) {
				combined = append(combined, settings+","+setting)
			}
		}
		all = combined
	}
	for _, settings := range all {
		n := mustParse(t, settings)
		before := n.choose()

		n.Lease, _ = n.leaseFor(before)
		after := n.choose()

		assert.Equal(t, before.row.Name, after.row.Name, settings)
		assert.Equal(t, before.needsSettings, after.needsSettings, settings)
	}
}
