package fence_test

import (
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock/fence"
)

func TestStaleErrorBlamesAClockOnlyIfTheNextHolderWillBeRefusedToo(t *testing.T) {
	now, tomorrow := time.Now().UnixMicro(), time.Now().AddDate(0, 0, 1).UnixMicro()
	for err, want := range map[*fence.StaleError]bool{
		{Token: now, Seen: tomorrow}:          true,
		{Token: 33, Seen: now}:                false,
		{Token: tomorrow - 1, Seen: tomorrow}: false,
	} {
		if strings.Contains(err.Error(), "is in the future") != want {
			t.Error(err)
		}
	}
}
