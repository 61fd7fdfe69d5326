package transport

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/testing/testnet"
)

func TestSettleDeliversAnUnsetReplyAsAnError(t *testing.T) {
	m := newManualMaster()
	for _, name := range []string{"unset", "done", "failed"} {
		m.send(Request{Name: name, Timeout: time.Second})
	}
	batch, _ := m.ready[0].Take()
	batch[1].Reply = Reply{Status: Done}
	batch[2].Reply = Reply{Err: errNotSent}
	m.clock.Advance(time.Millisecond)

	m.ready[0].Settle()

	want := map[string]Reply{"unset": {Err: errNoReply}, "done": {Status: Done}, "failed": {Err: errNotSent}}
	assert.Equal(t, want, m.replies)
	assert.Zero(t, m.Latency(0), "an unset reply does not measure a round trip")
}

// A retried release counts as a success if it finds no key, which an unset reply does not show.
func TestRepeatedReleaseIsNotCreditedWithoutAReply(t *testing.T) {
	client := redis.NewClient(&redis.Options{Addr: testnet.UnusedAddr(t)})
	defer client.Close()
	w := &worker{Redis: NewRedis(client, 1)}
	var reply Reply

	w.creditFirstRelease(&reply, reply.Server)

	assert.Equal(t, NoReply, reply.Status)
}
