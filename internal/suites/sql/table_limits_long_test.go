//go:build long

package sql_test

import (
	"testing"

	"github.com/quorumlock/quorumlock/redlock"
)

// This takes 30 s.
func TestNextHolderGetsTheRowOfALostMachineThatHadNoLimit(t *testing.T) {
	t.Parallel()
	loseMachineInTransaction(t, lax, redlock.WithAutoExtend(redlock.NoLimit))
}
