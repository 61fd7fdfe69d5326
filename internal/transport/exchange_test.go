package transport

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testing/testnet"
)

// Once too many workers are stuck in go-redis, a master sends no more batches. Their requests need an
// error that names this cause.
func TestRequestFailsIfItIsNotSent(t *testing.T) {
	client := redis.NewClient(&redis.Options{Addr: testnet.UnusedAddr(t)})
	defer client.Close()
	blocked := NewRedis(client, 1)
	blocked.abandoned.Store(maxAbandoned)
	masters := NewMasters([]Master{blocked}, clock.System())
	defer masters.Close()
	acquire := Request{Op: OpAcquire, Name: "lock", Value: "value", TTL: time.Hour, Timeout: time.Hour}

	reply := masters.Ask(t.Context(), 0, acquire)

	assert.ErrorIs(t, reply.Err, errBlocked, "reply: %+v", reply)
}
