package agent

import (
	"context"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/live/masters/kinds/kindstest"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/chaos/live/proxy"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

var (
	bounded = testenv.Bounded
	must    = testenv.NoError
	mustSay = testenv.ErrorContains
)

func connectTo(t *testing.T, addr string) rawRedis {
	t.Helper()
	clients, err := setup{Masters: []string{"redis://" + addr}}.redisClients()
	must(t, err)
	t.Cleanup(func() { clients[0].Close() })
	return clients
}

func startEmbedded(t *testing.T) *masters.Master {
	return masterstest.Start(t, masters.Config{Kind: embedded.Kind, N: 1})[0]
}

func TestDoReturnsTheRepliesOfRedisAsTextOnEachKind(t *testing.T) {
	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
		r := connectTo(t, masterstest.Start(t, c)[0].Addr())
		for _, step := range []struct {
			command []string
			text    string
			ok      bool
		}{
			{[]string{"GET", "a"}, "", false},
			{[]string{"SET", "a", "1", "NX", "PX", "60000"}, "OK", true},
			{[]string{"SET", "a", "2", "NX", "PX", "60000"}, "", false},
			{[]string{"GET", "a"}, "1", true},
			{[]string{"SETNX", "a", "2"}, "0", true},
			{[]string{"INCR", "a"}, "2", true},
			{[]string{"PEXPIRE", "a", "60000"}, "1", true},
			{[]string{"DEL", "a"}, "1", true},
			{[]string{"DEL", "a"}, "0", true},
			{[]string{"SETNX", "a", ""}, "1", true},
			{[]string{"GET", "a"}, "", true},
		} {
			if text, ok, err := r.Do(bounded(t), 0, step.command...); text != step.text || ok != step.ok || err != nil {
				t.Errorf("%q: %q, %v, %v", step.command, text, ok, err)
			}
		}
	})
}

func TestDoNamesTheCommandAndTheMasterInErrors(t *testing.T) {
	r := connectTo(t, startEmbedded(t).Addr())
	_, _, err := r.Do(bounded(t), 0, "PEXPIRE", "a", "soon")
	mustSay(t, err, "PEXPIRE to master A")
	_, _, err = r.Do(bounded(t), 1, "GET", "a")
	mustSay(t, err, "master 2 of 1")
	_, _, err = r.Do(bounded(t), 0)
	mustSay(t, err, "invalid command")
}

func TestDoReturnsWhenItsContextIsDone(t *testing.T) {
	p, err := proxy.New(startEmbedded(t).Addr())
	must(t, err)
	t.Cleanup(func() { p.Close() })
	r := connectTo(t, p.Addr())
	_, _, err = r.Do(bounded(t), 0, "GET", "a")
	must(t, err)
	p.Cut()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	start := time.Now()
	if _, _, err := r.Do(ctx, 0, "GET", "a"); err == nil {
		t.Error("a reply has passed the cut")
	}
	const libraryTimeout = 5 * time.Second
	if took := time.Since(start); took >= libraryTimeout {
		t.Errorf("it took %v: the timeout of go-redis has ended it, and not the context", took)
	}
}
