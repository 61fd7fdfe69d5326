package live

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos/internal/live/cluster"
)

// A script that mistook etcd for Redis would accept a timeout during an election as a refusal, and so could miss a
// second holder.
func TestUsesRedisIsFalseOnlyForACluster(t *testing.T) {
	assert.True(t, (&backend{}).UsesRedis(), "independent masters")
	assert.True(t, (&backend{group: &group{}}).UsesRedis(), "a Sentinel group")
	assert.False(t, (&backend{cluster: &cluster.Cluster{}}).UsesRedis(), "another system's cluster")
}
