//go:build full

package spotcheck

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
)

func TestFullCellsAgreeWithRealServers(t *testing.T) {
	masterstest.NeedClock(t, masters.Process)
	ctx := t.Context()
	pool := masters.NewPool(masters.Process, t.TempDir())
	defer pool.Close()

	for _, c := range Cases() {
		t.Run(fmt.Sprintf("%s/%s/%v", c.Jobs, c.Row.Name, c.Fault), func(t *testing.T) {
			result, err := c.Check(ctx, pool)

			require.NoError(t, err)
			assert.True(t, result.Agrees(), "the formula gives %+v, but real servers give %v", result.Formula, result.Real)
		})
	}
}
