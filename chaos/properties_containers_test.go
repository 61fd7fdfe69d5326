//go:build containers && unix && !race

package chaos_test

import (
	"testing"

	"github.com/quorumlock/quorumlock/chaos/live/masters/docker"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
)

// With this build tag, the properties use containers unless -nodes says otherwise.
func init() { *nodesFlag = "docker" }

// This test repeats property 1 with masters in containers.
func TestShrunkScriptsLoseAnUpdateInContainers(t *testing.T) {
	masterstest.NeedClock(t, docker.Kind)
	TestExclusionBreaksWithoutFencing(t)
}
