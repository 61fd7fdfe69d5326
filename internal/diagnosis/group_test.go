package diagnosis

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/failover"
)

// checkGroup asks whether exactly one server would grant locks after the master's machine has died. A failover
// needs both the configured quorum and a majority of the Sentinels, and checkGroup assumes that at least one
// Sentinel dies with the master. The promoted replica then needs min-replicas-to-write replicas of its own.

// A testGroup holds the inputs of checkGroup: the master, each Sentinel's view of the group, and the
// replicas that could be promoted.
type testGroup struct {
	master     MasterHealth
	views      []failover.View // one for each Sentinel that the client's URL lists
	successors []MasterHealth
}

// healthyGroup returns a group without findings. It has the master m:1, the replicas r:1 and s:1, and the
// Sentinels a:1, b:1 and c:1, which are views 0, 1 and 2 and have a quorum of 2. Addresses are host:port, so each
// server has its own host.
func healthyGroup() *testGroup {
	g := &testGroup{master: MasterHealth{Reachable: true}}
	g.master.parseInfo("run_id:m\nrole:master\nconnected_slaves:2\nmin_slaves_good_slaves:2\n")

	ids := []string{"a", "b", "c"}
	for _, id := range ids {
		v := failover.View{
			Sentinel: id + ":1", ID: id, Quorum: 2,
			Master: "m:1", MasterID: "m",
			Announced: []string{"r:1", "s:1"}, Working: 2, Candidates: 2,
		}
		for _, peer := range ids {
			if peer != id {
				v.Peers = append(v.Peers, failover.Peer{Addr: peer + ":1", ID: peer})
			}
		}
		g.views = append(g.views, v)
	}
	return g
}

// addReplica adds the inspection result of a healthy replica, and returns it for the caller to change.
func (g *testGroup) addReplica() *MasterHealth {
	replica := MasterHealth{Node: "r:1", RunID: "r", needsReplicas: true, minReplicas: 1, maxLag: 2}
	g.successors = append(g.successors, replica)
	return &g.successors[len(g.successors)-1]
}

// eachView changes every Sentinel's view.
func (g *testGroup) eachView(change func(*failover.View)) {
	for i := range g.views {
		change(&g.views[i])
	}
}

// silence makes the Sentinels with these indexes fail to answer.
func (g *testGroup) silence(sentinels ...int) {
	for _, i := range sentinels {
		g.views[i] = failover.View{Sentinel: g.views[i].Sentinel, Err: errors.New("silent")}
	}
}

// colocateSentinels moves the Sentinels a and b to the master's host, and the replicas to the given
// addresses.
func (g *testGroup) colocateSentinels(replicas ...string) {
	sentinelAddrs := map[string]string{"a": "m:2", "b": "m:3", "c": "c:1"}
	g.eachView(func(v *failover.View) {
		v.Announced = replicas
		for i, p := range v.Peers {
			v.Peers[i].Addr = sentinelAddrs[p.ID]
		}
	})
}

// useAlias lists a Sentinel under a host name that its peers do not use.
func useAlias(v *failover.View) { v.Sentinel = "name-of-" + v.Sentinel }

// hideGroup makes a Sentinel report only the master's address, as it does if the user lacks the ACL
// permissions for more.
func hideGroup(v *failover.View) { *v = failover.View{Sentinel: v.Sentinel, Master: v.Master} }

// The beginnings of common findings.
const (
	noReplica      = "failover: no replica"
	untried        = "untried-failover: " // a part of the failover could not be checked
	replicaProblem = "failover: the replica r:1 could take over, but has its own problem: "
)

// A groupCase is a change to a healthy group, with the findings that it must cause, if any.
type groupCase struct {
	name   string
	change func(*testGroup) // applied to healthyGroup
	want   []string         // a part of each finding, which is formatted as "CODE: TEXT"
}

// runGroupCases checks that each changed group has exactly the expected warnings, in order.
func runGroupCases(t *testing.T, tests []groupCase) {
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			g := healthyGroup()
			tt.change(g)

			g.master.checkGroup("m:1", g.views, g.successors)

			assert.Len(t, g.master.Sentinels, len(g.views))
			require.Len(t, g.master.Findings, len(tt.want), "want %q", tt.want)
			for i, finding := range g.master.Findings {
				assert.Contains(t, string(finding.Code)+": "+finding.Error(), tt.want[i])
				assert.Equal(t, Warning, finding.Code.Severity(), "severity of %q", finding)
			}
		})
	}
}

func TestCheckGroupFindsDefectsOfTheSentinels(t *testing.T) {
	runGroupCases(t, []groupCase{
		{
			name:   "healthy",
			change: func(*testGroup) {},
		},
		{
			name:   "the URL lists the Sentinels by aliases",
			change: func(g *testGroup) { g.eachView(useAlias) },
		},
		{
			name:   "one Sentinel knows the master by an alias",
			change: func(g *testGroup) { g.views[0].Master = "name:1" },
		},
		{
			name:   "one Sentinel has a stale run_id for the master",
			change: func(g *testGroup) { g.views[0].MasterID = "old" },
		},
		{
			name: "a single Sentinel",
			change: func(g *testGroup) {
				g.views = g.views[:1]
				g.views[0].Peers, g.views[0].Quorum = nil, 1
			},
			want: []string{"1 may go down with the master"},
		},
		{
			name:   "the master does not answer INFO",
			change: func(g *testGroup) { g.master = MasterHealth{Reachable: true} },
		},
		{
			name: "one Sentinel hides the group",
			change: func(g *testGroup) {
				g.eachView(useAlias)
				hideGroup(&g.views[0])
			},
		},
		{
			name:   "all Sentinels hide the group",
			change: func(g *testGroup) { g.eachView(hideGroup) },
			want:   []string{untried},
		},
		{
			name: "a hidden group has no replica",
			change: func(g *testGroup) {
				g.eachView(hideGroup)
				g.master.Replicas = 0
			},
			want: []string{untried, noReplica},
		},
		{
			name: "one Sentinel does not answer",
			change: func(g *testGroup) {
				g.eachView(useAlias)
				g.silence(1)
			},
			want: []string{"b:1 reports no master: silent"},
		},
		{
			name:   "two Sentinels do not answer",
			change: func(g *testGroup) { g.silence(1, 2) },
			want: []string{
				"b:1 reports no master",
				"c:1 reports no master",
				"needs 2 Sentinels, but the group has only 1",
			},
		},
		{
			name:   "the quorum exceeds the number of Sentinels",
			change: func(g *testGroup) { g.eachView(func(v *failover.View) { v.Quorum = 4 }) },
			want:   []string{"needs 4 Sentinels, but the group has only 3"},
		},
		{
			name: "the live Sentinels are a quorum, but not a majority",
			change: func(g *testGroup) {
				g.eachView(func(v *failover.View) {
					v.Quorum = 1
					v.Peers[0].Down = true
					v.Peers[1].Down = true
				})
			},
			want: []string{"needs 2 Sentinels, but the group has only 1"},
		},
		{
			name:   "different masters",
			change: func(g *testGroup) { g.views[2].Master, g.views[2].MasterID = "x:1", "x" },
			want:   []string{"different masters, m:1 and x:1"},
		},
		{
			name: "all hide the group, and name different masters",
			change: func(g *testGroup) {
				g.eachView(hideGroup)
				g.views[2].Master = "x:1"
			},
			want: []string{"different masters", untried},
		},
		{
			name:   "the URL lists only one of three Sentinels",
			change: func(g *testGroup) { g.views = g.views[:1] },
			want:   []string{"add &addr=b:1&addr=c:1,"},
		},
		{
			name: "the URL lists two Sentinels, and one does not answer",
			change: func(g *testGroup) {
				g.silence(1)
				g.views = g.views[:2]
			},
			want: []string{"b:1 reports no master", "1 may go down with the master", "add &addr=c:1,"},
		},
		{
			name: "the URL lists one Sentinel twice, and omits another",
			change: func(g *testGroup) {
				g.views[2] = g.views[0]
				useAlias(&g.views[2])
			},
			want: []string{"add &addr=c:1,"},
		},
		{
			name:   "one Sentinel cannot reach the master",
			change: func(g *testGroup) { g.views[1].MasterDown = true },
			want:   []string{"b:1 cannot reach the master"},
		},
		{
			name:   "the quorum needs every Sentinel",
			change: func(g *testGroup) { g.eachView(func(v *failover.View) { v.Quorum = 3 }) },
			want:   []string{"1 may go down with the master"},
		},
	})
}

// The healthy group has min-replicas-to-write on, so it needs both replicas: one to promote, and one to replicate
// from the new master.
func TestCheckGroupFindsTooFewUsableReplicas(t *testing.T) {
	runGroupCases(t, []groupCase{
		{
			name:   "only one replica is connected to the master",
			change: func(g *testGroup) { g.master.Replicas = 1 },
			want:   []string{"a new master would refuse all locks"},
		},
		{
			name:   "the Sentinels see only one working replica",
			change: func(g *testGroup) { g.eachView(func(v *failover.View) { v.Working = 1 }) },
			want:   []string{"a new master would refuse all locks"},
		},
		{
			name:   "a replica has min-replicas-to-write 2",
			change: func(g *testGroup) { g.addReplica().minReplicas = 2 },
			want:   []string{"a new master would refuse all locks"},
		},
		{
			// It cannot be promoted, but it can still replicate from the other one.
			name:   "one replica has priority 0",
			change: func(g *testGroup) { g.eachView(func(v *failover.View) { v.Candidates = 1 }) },
		},
		{
			name:   "the master lacks CONFIG",
			change: func(g *testGroup) { g.master.Managed = true },
			want:   []string{untried + "a server lacks CONFIG"},
		},
		{
			name:   "no replica can be promoted",
			change: func(g *testGroup) { g.eachView(func(v *failover.View) { v.Candidates = 0 }) },
			want:   []string{noReplica},
		},
		{
			name:   "no connected replica",
			change: func(g *testGroup) { g.master.Replicas = 0 },
			want:   []string{noReplica},
		},
		{
			name:   "no min-replicas-to-write",
			change: func(g *testGroup) { g.master.needsReplicas = false },
			want:   []string{"no-min-replicas: "},
		},
	})
}

func TestCheckGroupFindsGroupsThatCannotSurviveTheLossOfAHost(t *testing.T) {
	runGroupCases(t, []groupCase{
		{
			name:   "two Sentinels on the master's host",
			change: func(g *testGroup) { g.colocateSentinels("b:2", "c:2") },
			want:   []string{"2 may go down with the master"},
		},
		{
			name:   "two Sentinels and a replica on the master's host",
			change: func(g *testGroup) { g.colocateSentinels("m:4", "c:2") },
			want:   []string{"2 may go down with the master", "a new master would refuse all locks"},
		},
		{
			name:   "all replicas share the master's host, which may be a gateway",
			change: func(g *testGroup) { g.colocateSentinels("m:4", "m:5") },
		},
		{
			// Each Sentinel has its own quorum. Two can start a failover here, so one of them survives.
			name:   "one of three Sentinels has a quorum of 3",
			change: func(g *testGroup) { g.views[1].Quorum = 3 },
		},
		{
			// The only Sentinel that can start a failover may die with the master.
			name:   "two of three Sentinels have a quorum of 3",
			change: func(g *testGroup) { g.views[1].Quorum, g.views[2].Quorum = 3, 3 },
			want:   []string{"needs 3 Sentinels"},
		},
	})
}

func TestCheckGroupFindsUnsafeReplicationSettings(t *testing.T) {
	runGroupCases(t, []groupCase{
		{
			name:   "a third replica can be promoted, but is not announced",
			change: func(g *testGroup) { g.eachView(func(v *failover.View) { v.Candidates = 3 }) },
			want:   []string{untried + "1 of the replicas"},
		},
		{
			name:   "the master allows a long lag",
			change: func(g *testGroup) { g.master.maxLag = maxReplicaLag + 1 },
			want:   []string{"no-min-replicas: min-replicas-max-lag is 3"},
		},
		{
			name:   "a healthy replica",
			change: func(g *testGroup) { g.addReplica() },
		},
		{
			name:   "a replica allows a long lag",
			change: func(g *testGroup) { g.addReplica().maxLag = 10 },
			want:   []string{replicaProblem + "min-replicas-max-lag is 10"},
		},
		{
			name:   "a replica has min-replicas-to-write off",
			change: func(g *testGroup) { g.addReplica().needsReplicas = false },
			want:   []string{replicaProblem + "min-replicas-to-write is off"},
		},
		{
			name:   "a replica lacks CONFIG",
			change: func(g *testGroup) { g.addReplica().Managed = true },
			want:   []string{untried + "a server lacks CONFIG"},
		},
		{
			name:   "a replica evicts",
			change: func(g *testGroup) { g.addReplica().addFinding(FindingEviction, "evicts") },
			want:   []string{replicaProblem + "evicts"},
		},
		{
			name:   "a replica lacks a permission",
			change: func(g *testGroup) { g.addReplica().addFinding(FindingMissingRights, "SET") },
			want:   []string{replicaProblem + "SET"},
		},
		{
			name:   "a replica hides settings",
			change: func(g *testGroup) { g.addReplica().addFinding(FindingNoConfig, "hides") },
			want:   []string{untried + "the replica r:1"},
		},
		{
			name: "no Sentinel supports listing the replicas",
			change: func(g *testGroup) {
				g.eachView(func(v *failover.View) { v.Quorum, v.DetailsErr = 0, errors.ErrUnsupported })
			},
			want: []string{untried + "SENTINEL MASTER, REPLICAS or SENTINELS failed"},
		},
		{
			// A finding that the master already has is not repeated for a replica.
			name: "all servers evict",
			change: func(g *testGroup) {
				g.master.addFinding(FindingEviction, "evicts")
				g.addReplica().addFinding(FindingEviction, "evicts")
			},
			want: []string{"eviction: evicts"},
		},
		{
			name: "the second of three replicas has min-replicas-to-write 3",
			change: func(g *testGroup) {
				g.master.Replicas = 3
				g.eachView(func(v *failover.View) { v.Working = 3 })
				g.addReplica()
				g.addReplica().minReplicas = 3
				g.addReplica()
			},
			want: []string{"min-replicas-to-write is 3"},
		},
		{
			name: "the second of three replicas lacks CONFIG and allows a long lag",
			change: func(g *testGroup) {
				g.addReplica()
				middle := g.addReplica()
				middle.Managed, middle.maxLag = true, 10
				g.addReplica()
			},
			want: []string{untried + "a server lacks CONFIG", replicaProblem + "min-replicas-max-lag is 10"},
		},
		{
			// After its promotion it would have no replica, so it can grant locks only with this setting off.
			name: "the only working replica has min-replicas-to-write off",
			change: func(g *testGroup) {
				g.eachView(func(v *failover.View) { v.Working, v.Candidates = 1, 1 })
				g.addReplica().needsReplicas = false
			},
		},
	})
}
