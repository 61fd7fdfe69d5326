package transport

import (
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
)

func TestAdviceExplainsEachErrorThatNeedsAnOperator(t *testing.T) {
	for cause, want := range map[error]string{
		scriptError("WRONGTYPE Operation against a key"):           "move that data to another key, or rename the lock",
		scriptError("NOPERM No permissions to access a key"):       "denies this user a permission",
		scriptError("CROSSSLOT Keys don't hash to the same slot"):  "needs a hash tag",
		scriptError("WRONGPASS invalid username-password pair"):    "rejected this client's username or password",
		scriptError("NOAUTH Authentication required."):             "requires a password",
		scriptError("ERR the fence counter is not a whole number"): "under the lock's counter key",
		redis.ErrClosed: "close it only after closing the lock client",
	} {
		err := fmt.Errorf("master 1: %w", cause)

		assert.Contains(t, Advice(err), want)
		assert.True(t, NeedsOperator(err), "NeedsOperator(%v)", err)
	}
}

func TestAdviceIsEmptyIfAnErrorMayClearUp(t *testing.T) {
	for _, err := range []error{
		nil,
		TooLate(time.Second),
		scriptError("LOADING Redis is loading the dataset in memory"),
		scriptError("READONLY You can't write against a read only replica."),
		scriptError("OOM command not allowed when used memory > 'maxmemory'."),
		scriptError("CLUSTERDOWN The cluster is down"),
	} {
		assert.Empty(t, Advice(err), "Advice(%v)", err)
		assert.False(t, NeedsOperator(err), "NeedsOperator(%v)", err)
	}
}
