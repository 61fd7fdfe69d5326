//go:build full

package spotcheck

import (
	"testing"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
)

func TestFullCellsAgreeWithRealServers(t *testing.T) {
	masterstest.NeedClock(t, masters.Process)
	pool := masters.NewPool(masters.Process, t.TempDir())
	defer pool.Close()
	for _, c := range Cases() {
		r, err := c.Check(t.Context(), pool)
		if err != nil || !r.Agrees() {
			t.Errorf("%s, %s, %v: formula %+v, real %v: %v", c.Jobs, c.Row.Name, c.Fault, r.Formula, r.Real, err)
		}
	}
}
