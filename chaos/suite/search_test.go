//go:build unix

package suite

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
)

func TestSearchAcceptsNamesInAnySpelling(t *testing.T) {
	search := Search{Scheme: "REDLOCK", Fault: "ClientPause", Guard: "no_guard", Workload: "Stock"}

	cells, err := search.Cells()

	require.NoError(t, err)
	require.Len(t, cells, 1)
	assert.Equal(t, chaos.Stock, cells[0].Workload)
}
