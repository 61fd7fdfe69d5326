package transport

import (
	"errors"
	"strconv"
	"testing"
	"testing/synctest"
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
