package redlock_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

func onlyHolder(t *testing.T, client *redlock.Client, name string) redlock.Holder {
	t.Helper()
	status, err := client.Status(bounded(t), name)
	if err != nil || len(status.Holders) != 1 {
		t.Fatalf("%v, %v", status.Slots, err)
	}
	return status.Holders[0]
}

// Each master loses the key in turn, and a rival's attempt raises its counter before the holder repairs it.
func TestStatusKeepsTheTokenAndTheAgeOfARepairedHolder(t *testing.T) {
	c := startMasters(t, 3)
	client := c.client()
	l := take(t, client, "job")
	c.awaitHeld("job")
	granted := onlyHolder(t, client, "job").Since
	for master := range 3 {
		c.run("FLUSHALL", master)
		c.run(fmt.Sprint("SET {job}:fence ", l.Token()+int64(master+1)), master)
		must(t, l.Extend(bounded(t)))
		c.awaitHeld("job")
		if h := onlyHolder(t, client, "job"); h.Token != l.Token() || !h.Since.Equal(granted) {
			t.Errorf("after %d repairs, the holder has token %d since %v, want %d since %v", master+1, h.Token, h.Since, l.Token(), granted)
		}
	}
	drop(t, l)
	next := take(t, client, "job")
	c.settle()
	mustEqual(t, "the token of the next holder", onlyHolder(t, client, "job").Token, next.Token())
}

// Earlier releases do not note the token.
func TestStatusEstimatesTheAgeOfAHolderWithAnUnknownToken(t *testing.T) {
	c := startMasters(t, 3)
	client := c.client()
	take(t, client, "job")
	c.awaitHeld("job")
	granted := time.Now().Add(-72 * time.Hour).Truncate(time.Second)
	for master := range 3 {
		c.run(fmt.Sprint("SET ", transport.CounterKey("job"), " ", granted.Add(time.Duration(master)*time.Hour).UnixMicro()), master)
	}
	if h := onlyHolder(t, client, "job"); h.Token != 0 || !h.Since.Equal(granted) {
		t.Errorf("the holder has token %d since %v, want none since %v", h.Token, h.Since, granted)
	}
}

// No timeout ends before the test does. So a read that asked the silent shard would not return.
func TestStatusAsksOnlyTheShardOfTheLock(t *testing.T) {
	c := startMasters(t, 2)
	client := newClient(t, c.twoShards(c.masters[0].Addr))
	cycle(t, client, onFirstShard)
	l := take(t, client, onSecondShard)
	onlyHolder(t, client, onSecondShard) // go-redis may load its table of commands from any shard
	c.pause(0)
	defer c.resume(0)
	for range 20 {
		mustEqual(t, "the token", onlyHolder(t, client, onSecondShard).Token, l.Token())
	}
}

// A statusStaller is a hook that holds back the pipelines of Status.
type statusStaller struct {
	idleHook
	stalled func()
	resume  chan struct{}
}

func (h statusStaller) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		if cmds[0].Name() == "get" {
			h.stalled()
			<-h.resume
		}
		return next(ctx, cmds)
	}
}

func TestAcquireDoesNotWaitForStatus(t *testing.T) {
	clients := startMasters(t, 1).clients()
	stalled := make(chan struct{})
	hook := statusStaller{idleHook{}, sync.OnceFunc(func() { close(stalled) }), make(chan struct{})}
	clients[0].AddHook(hook)
	client := newClient(t, clients)
	returned := make(chan error)
	go func() { returned <- second(client.Status(t.Context(), "job")) }()
	<-stalled
	cycle(t, client, "job")
	close(hook.resume)
	must(t, <-returned)
}
