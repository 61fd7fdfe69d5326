//go:build containers

package kindstest

import (
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/docker"
)

// A container takes about a second to start, so the container variants of the tests run separately,
// in .ci/run machines.
func init() { kinds = []masters.Kind{docker.Kind} }
