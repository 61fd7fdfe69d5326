package diagnosis

import (
	"context"
	"errors"
	"regexp"
	"strconv"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/quorum"
)

const clusterNodeText = "is one node of a Redis Cluster and holds the keys of only some locks; use a server without cluster mode, " +
	"or pass redlock.New one redis.NewClusterClient for the whole cluster"

func isClusterNode(f Finding) bool { return f.Code == FindingClusterNode }

// severalShards matches a CLUSTER INFO reply whose cluster_size is 2 or more.
var severalShards = regexp.MustCompile(`\ncluster_size:([2-9]|\d\d)`)

// findOtherShards adds a finding if the master's cluster has, or may have, other shards. It is
// needed for the one node that owns the test key and therefore sends no redirect. A single-shard
// cluster behaves like a standalone server.
func findOtherShards(ctx context.Context, m *MasterHealth, client redis.UniversalClient) {
	const effect = "so it is unknown whether its Redis Cluster has several shards, in which case this node refuses some locks"
	switch info, err := client.ClusterInfo(ctx).Result(); {
	case severalShards.MatchString(info):
		m.addFinding(FindingClusterNode, clusterNodeText)
	case isUnknownCommand(err):
		m.addRenamed(FindingClusterMode, "CLUSTER", effect, err)
	case transport.CauseOf(err) == transport.CauseNoRights:
		m.addFinding(FindingClusterMode,
			"is a node of a Redis Cluster; if the cluster has several shards, this node refuses some locks (%w)",
			err)
	case transport.IsAnswer(err):
		m.addRefused(FindingClusterMode, "CLUSTER INFO", effect, err)
	}
}

// otherShards returns a few shards other than failed. It looks up keys in go-redis's cached slot
// map, because ForEachMaster would reload the map, possibly from the unresponsive shard.
func otherShards(ctx context.Context, cluster *redis.ClusterClient, failed *redis.Client) (shards []*redis.Client) {
	const keys, enough = 64, 3
	seen := map[string]bool{}
	if failed != nil { // go-redis returns no client for a shard that the map marks as failed
		seen[failed.Options().Addr] = true
	}
	for key := 0; key < keys && len(shards) < enough; key++ {
		shard, err := cluster.MasterForKey(ctx, strconv.Itoa(key))
		if errors.Is(err, redis.ErrClusterTopologyUnhealthy) {
			continue
		}
		if err != nil {
			break
		}
		if addr := shard.Options().Addr; !seen[addr] {
			seen[addr], shards = true, append(shards, shard)
		}
	}
	return shards
}

// inspectShards returns the health of the first shard to reply. The shards need not own the test
// key.
func inspectShards(bound context.Context, server *transport.Redis, shards []*redis.Client, s Config) (m MasterHealth, answered bool) {
	ctx, cancel := context.WithTimeout(bound, serverTimeout(server, s.Timeout))
	defer cancel()
	s.keyless = true
	for _, m := range quorum.Ask(ctx, len(shards), func(i int, answer func(MasterHealth)) {
		go func() {
			m := MasterHealth{Node: server.Name()}
			m.Reachable = m.read(ask(ctx, server, withReplyTimeout(shards[i], s.Timeout), &s), &s) == nil
			answer(m)
		}()
	}) {
		if m.Reachable {
			if prefixed := withPrefix(ctx, s, server, &m); prefixed != nil {
				return inspectShards(bound, server, shards, *prefixed)
			}
			m.evaluate(&s)
			return m, true
		}
	}
	return m, false
}
