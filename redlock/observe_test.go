package redlock_test

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/inject"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// An observer gets a master's index, and a call to that master.
type observer func(master int, call *transport.Call)

// observedClient returns a client that calls sent for each request to a master, and replied just before it
// delivers each reply.
func observedClient(
	t *testing.T, clients []redis.UniversalClient, sent, replied observer, opts ...redlock.Option,
) *redlock.Client {
	t.Helper()
	var all []transport.Master
	for i, client := range clients {
		all = append(all, &observedMaster{Master: transport.NewRedis(client, i+1), index: i, sent: sent, replied: replied})
	}
	client, err := inject.NewOver(all, withDefaults(opts...)...)
	require.NoError(t, err)
	closeAtEnd(t, client)
	return client
}

// An observedMaster hides its worker from Close, so the worker exits only after it has been idle for a second.
type observedMaster struct {
	transport.Master
	index         int
	sent, replied observer
}

func (m *observedMaster) Serve(q transport.Queue) {
	m.Master.Serve(&observedQueue{Queue: q, master: m})
}

type observedQueue struct {
	transport.Queue
	master *observedMaster
	batch  []transport.Call // the last result of Take
}

func (q *observedQueue) Take() (batch []transport.Call, timeout time.Duration) {
	q.batch, timeout = q.Queue.Take()
	for i := range q.batch {
		q.master.sent(q.master.index, &q.batch[i])
	}
	return q.batch, timeout
}

func (q *observedQueue) Settle() {
	for i := range q.batch {
		q.master.replied(q.master.index, &q.batch[i])
	}
	q.Queue.Settle()
}
