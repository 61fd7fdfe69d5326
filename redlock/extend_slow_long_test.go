//go:build long && !race

package redlock_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// In one master timeout after another, the throttle would admit only 7 times its limit before it is too late.
func TestAutoExtendKeepsMoreLocksThanItsThrottleAdmitsIfMastersAreSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, delayReplies := clientWithDelay(t, 1, redlock.WithAutoExtend(redlock.NoLimit))
		var locks []*redlock.Lock
		for i := range 8 * transport.MaxInFlight {
			locks = append(locks, mustTryAcquire(t, t.Context(), client, fmt.Sprint(i)))
		}

		delayReplies(3 * time.Second)
		time.Sleep(redlock.DefaultTTL)

		for _, l := range locks {
			require.NoError(t, l.Err())
		}
	})
}
