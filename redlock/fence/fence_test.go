package fence_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/redlock/fence"
)

// Tokens are timestamps in microseconds. If the guard has seen one from the future, it will refuse
// every holder until then, unless the current tokens are from the future too.
func TestStaleErrorBlamesAClockOnlyIfTheNextHolderWillBeRefusedToo(t *testing.T) {
	now, tomorrow := time.Now().UnixMicro(), time.Now().AddDate(0, 0, 1).UnixMicro()
	const hint = "is in the future"

	onlySeenInFuture := &fence.StaleError{Token: now, Seen: tomorrow}
	assert.Contains(t, onlySeenInFuture.Error(), hint)

	neitherInFuture := &fence.StaleError{Token: 33, Seen: now}
	assert.NotContains(t, neitherInFuture.Error(), hint)

	bothInFuture := &fence.StaleError{Token: tomorrow - 1, Seen: tomorrow}
	assert.NotContains(t, bothInFuture.Error(), hint)
}
