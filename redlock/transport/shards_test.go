package transport

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/redis/go-redis/v9"
)

func TestRouteKeepsTheShardOfALockUntilItsCallsHaveReplies(t *testing.T) {
	address := "old"
	s := &shards{addressFor: func(string) (string, error) { return address, nil }, pending: map[string]*pendingLock{}}
	s.loaded.Store(true)
	route := func(want string) (reply func()) {
		t.Helper()
		call := Call{Request: &Request{Name: "lock"}, receiver: receiverFunc(func(Reply) {})}
		if got := s.route(&call); got != want {
			t.Errorf("the call goes to shard %q, want %q", got, want)
		}
		return func() { call.receiver.Receive(0, Reply{}) }
	}
	first := route("old")
	address = "new"
	second := route("old")
	first()
	third := route("old")
	second()
	third()
	route("new")()
	if len(s.pending) > 0 {
		t.Errorf("%d locks are left", len(s.pending))
	}
}

func TestFindGuessesAShardUntilTheMapOfTheClusterIsLoaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failure := errors.New("no map")
		s := &shards{addressFor: func(string) (string, error) { return "shard", failure }}
		for range 2 { // the first load fails, and the second one succeeds
			got := s.find("lock")
			if guess, err := strconv.Atoi(got); err != nil || guess >= guessedShards {
				t.Errorf("got %q, want a guess", got)
			}
			synctest.Wait()
			if s.loaded.Load() != (failure == nil) {
				t.Errorf("loaded is %t after the error %v", s.loaded.Load(), failure)
			}
			failure = nil
		}
		if got := s.find("lock"); got != "shard" {
			t.Errorf("got %q, want the address", got)
		}
	})
}

func TestShardLookupsUseThePrefixOfAHook(t *testing.T) {
	const first, second = "127.0.0.1:1", "127.0.0.1:2"
	slots := func(context.Context) ([]redis.ClusterSlot, error) {
		return []redis.ClusterSlot{
			{Start: 0, End: 8191, Nodes: []redis.ClusterNode{{Addr: first}}},
			{Start: 8192, End: 16383, Nodes: []redis.ClusterNode{{Addr: second}}},
		}, nil
	}
	options := &redis.ClusterOptions{Dialer: neverDial, ClusterSlots: slots}
	r := NewRedis(closeOnCleanup(t, redis.NewClusterClient(options)), 1)
	r.notePrefix("b", "{a}:b") // hash slots 3300 and 15495

	if got, err := shardsOf(r).addressFor("b"); got != second {
		t.Errorf("the lock uses the queue of %q (%v), want %q", got, err, second)
	}
	if got := r.serverWith("b").Options().Addr; got != second {
		t.Errorf("a timeout probes the connections to %q, want %q", got, second)
	}
}
