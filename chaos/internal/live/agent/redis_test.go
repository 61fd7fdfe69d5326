package agent

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
	"github.com/quorumlock/quorumlock/internal/testing/kindstest"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// Do selects a master by its index. In these tests, only master A exists.
const masterA, masterB = 0, 1

// connectTo returns a rawRedis whose only master is at addr.
func connectTo(t *testing.T, addr string) rawRedis {
	t.Helper()
	clients, err := setup{Masters: []string{"redis://" + addr}}.redisClients()
	require.NoError(t, err)
	t.Cleanup(func() { clients[0].Close() })
	return clients
}

// startEmbedded starts one embedded master.
func startEmbedded(t *testing.T) *masters.Master {
	return masterstest.Start(t, masters.Config{Kind: embedded.Kind, N: 1})[0]
}

func TestDoReturnsRepliesAsTextOnEachKind(t *testing.T) {
	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
		r := connectTo(t, masterstest.Start(t, c)[0].Addr())

		// Each step sees the key that the previous steps have left.
		steps := []struct {
			command []string
			want    string
			wantOK  bool // false for a nil reply
		}{
			{command: []string{"GET", "a"}, want: "", wantOK: false},
			{command: []string{"SET", "a", "1", "NX", "PX", "60000"}, want: "OK", wantOK: true},
			{command: []string{"SET", "a", "2", "NX", "PX", "60000"}, want: "", wantOK: false},
			{command: []string{"GET", "a"}, want: "1", wantOK: true},
			{command: []string{"SETNX", "a", "2"}, want: "0", wantOK: true},
			{command: []string{"INCR", "a"}, want: "2", wantOK: true},
			{command: []string{"PEXPIRE", "a", "60000"}, want: "1", wantOK: true},
			{command: []string{"DEL", "a"}, want: "1", wantOK: true},
			{command: []string{"DEL", "a"}, want: "0", wantOK: true},
			{command: []string{"SETNX", "a", ""}, want: "1", wantOK: true},
			{command: []string{"GET", "a"}, want: "", wantOK: true},
		}
		for _, step := range steps {
			text, ok, err := r.Do(testenv.Bounded(t), masterA, step.command...)

			assert.NoError(t, err, "%q", step.command)
			assert.Equal(t, step.want, text, "%q", step.command)
			assert.Equal(t, step.wantOK, ok, "%q", step.command)
		}
	})
}

func TestDoNamesTheCommandAndTheMasterInErrors(t *testing.T) {
	r := connectTo(t, startEmbedded(t).Addr())

	_, _, err := r.Do(testenv.Bounded(t), masterA, "PEXPIRE", "a", "soon") // not a number
	require.ErrorContains(t, err, "PEXPIRE to master A")

	_, _, err = r.Do(testenv.Bounded(t), masterB, "GET", "a")
	require.ErrorContains(t, err, "master 2 of 1")

	_, _, err = r.Do(testenv.Bounded(t), masterA) // no command
	require.ErrorContains(t, err, "invalid command")
}

func TestDoReturnsWhenItsContextIsDone(t *testing.T) {
	p, err := proxy.New(startEmbedded(t).Addr())
	require.NoError(t, err)
	t.Cleanup(func() { p.Close() })
	r := connectTo(t, p.Addr())
	_, _, err = r.Do(testenv.Bounded(t), masterA, "GET", "a")
	require.NoError(t, err)

	p.Cut()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	start := time.Now()
	_, _, err = r.Do(ctx, masterA, "GET", "a")

	const goRedisTimeout = 5 * time.Second
	assert.Error(t, err, "no reply can cross the partition")
	assert.Less(t, time.Since(start), goRedisTimeout, "the context must end the call, before go-redis times out")
}
