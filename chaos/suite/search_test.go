//go:build unix

package suite

import (
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestSearchAcceptsNamesInAnySpelling(t *testing.T) {
	cells, err := Search{Scheme: "REDLOCK", Fault: "ClientPause", Guard: "no_guard", Workload: "Stock"}.Cells()
	testenv.NoError(t, err)
	if len(cells) != 1 || cells[0].Workload != "stock" {
		t.Errorf("selected %+v", cells)
	}
}
