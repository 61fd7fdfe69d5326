//go:build containers && unix && !race

package chaos_test

import (
	"testing"

	"github.com/quorumlock/quorumlock/chaos/live/masters/docker"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
)

func init() { *nodesFlag = "docker" }

func TestShrunkScriptsLoseAnUpdateInContainers(t *testing.T) {
	masterstest.NeedClock(t, docker.Kind)
	TestExclusionBreaksWithoutFencing(t)
}
