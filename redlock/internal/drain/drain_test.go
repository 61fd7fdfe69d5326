package drain

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/clock"
)

// A service may call Every once for each tenant that comes and goes. Package redlock tests the drain itself.
func TestLeaveKeepsNothingOfTheJob(t *testing.T) {
	var g Group
	j := g.Join(t.Context(), "job", clock.Runtime(), time.Hour, false)

	j.Leave()

	assert.Empty(t, g.jobs)
	assert.Error(t, j.Starting.Err(), "the caller's context would keep a live one")
	assert.Error(t, j.Running.Err())
}
