package transport

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// The tests in this file create clients, and send nothing.

func closeOnCleanup[C redis.UniversalClient](t *testing.T, client C) C {
	t.Cleanup(func() { client.Close() })
	return client
}

func neverDial(context.Context, string, string) (net.Conn, error) {
	return nil, errors.New("this client must not connect")
}

func TestUnwrapFindsTheOnlyClientInAWrapper(t *testing.T) {
	type embedding struct{ redis.UniversalClient }
	type withField struct {
		redis.UniversalClient // nil
		first, second         *redis.Client
	}
	inner := closeOnCleanup(t, redis.NewClient(&redis.Options{Dialer: neverDial}))
	other := closeOnCleanup(t, redis.NewClient(&redis.Options{Dialer: neverDial}))
	circle := new(embedding)
	circle.UniversalClient = circle
	for about, c := range map[string]struct {
		client redis.UniversalClient
		found  bool
	}{
		"no wrapper":              {inner, true},
		"two wrappers":            {&embedding{embedding{inner}}, true},
		"a field":                 {&withField{first: inner}, true},
		"embedded before a field": {&withField{UniversalClient: inner, first: other}, true},
		"two fields":              {&withField{first: inner, second: other}, false},
		"a wrapper of itself":     {circle, false},
	} {
		want := c.client
		if c.found {
			want = inner
		}
		if got := Unwrap(c.client); got != want {
			t.Errorf("%s: got a %T, want a %T", about, got, want)
		}
	}
}

func TestCheckClientRefusesARingEvenInAWrapper(t *testing.T) {
	ring := closeOnCleanup(t, redis.NewRing(&redis.RingOptions{}))
	testenv.ErrorContains(t, CheckClient(ring), "redis.Ring")
	testenv.ErrorContains(t, CheckClient(struct{ redis.UniversalClient }{ring}), "redis.Ring")
	testenv.ErrorContains(t, NewRedis(ring, 1).admit(t.Context()), "redis.Ring")
}

func TestCheckClientGivesAClusterOneVote(t *testing.T) {
	cluster := func(o redis.ClusterOptions, addrs ...string) redis.UniversalClient {
		o.Addrs = addrs
		return closeOnCleanup(t, redis.NewClusterClient(&o))
	}
	const a, b, c = "127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"
	var plain redis.ClusterOptions
	tunneled := cluster(redis.ClusterOptions{Dialer: neverDial}, a)
	testenv.ErrorContains(t, CheckClient(cluster(plain, a, b), cluster(plain, c), cluster(plain, b)), "same cluster as master 2")
	testenv.ErrorContains(t, CheckClient(tunneled, tunneled), "same cluster as master 1")
	testenv.NoError(t, CheckClient(cluster(plain, a), cluster(plain, b), tunneled)) // a dialer may lead anywhere
}

func TestShardsOfNeedsACluster(t *testing.T) {
	cluster := closeOnCleanup(t, redis.NewClusterClient(&redis.ClusterOptions{Dialer: neverDial}))
	single := closeOnCleanup(t, redis.NewClient(&redis.Options{Dialer: neverDial}))
	if shardsOf(NewRedis(cluster, 1)) == nil || shardsOf(NewRedis(single, 1)) != nil {
		t.Error("only the cluster must have shards")
	}
}

func TestRoomIsWhatIsLeftOfHalfOfThePool(t *testing.T) {
	client := closeOnCleanup(t, redis.NewClient(&redis.Options{Dialer: neverDial, PoolSize: 20}))
	if got := roomIn(client, &redis.PoolStats{TotalConns: 7, IdleConns: 3, PendingRequests: 1}); got != 5 {
		t.Errorf("with four connections in use and one request for another, the room is %d, want 5", got)
	}
}

func TestNewMastersNotesAPoolWithOnlyOneSlowLane(t *testing.T) {
	for size, want := range map[int]bool{1: true, 3: true, 4: false} {
		client := closeOnCleanup(t, redis.NewClient(&redis.Options{Dialer: neverDial, PoolSize: size}))
		if got := NewMasters([]Master{NewRedis(client, 1)}, clock.Runtime()).HasSmallPool(); got != want {
			t.Errorf("a pool of %d: got %t", size, got)
		}
	}
}

func TestNotePrefixFindsWhatAHookHasPutBeforeAKey(t *testing.T) {
	var e endpoint
	if e.notePrefix("lock", "app:lock"); e.keyPrefix.Load() != "app:" {
		t.Errorf("the prefix is %q", e.keyPrefix.Load())
	}
}

func TestLanesLeaveHalfOfThePoolToTheApplication(t *testing.T) {
	for _, c := range []struct{ size, maxActive, maxIdle, lanes, slowLanes int }{
		{100, 0, 0, maxLanes, maxLanes},
		{6, 0, 0, 3, 3},
		{100, 4, 0, 2, 2},
		{100, 0, 3, 3, maxLanes},
	} {
		o := &redis.Options{Dialer: neverDial, PoolSize: c.size, MaxActiveConns: c.maxActive, MaxIdleConns: c.maxIdle}
		r := NewRedis(closeOnCleanup(t, redis.NewClient(o)), 1)
		if lanes := len(r.forLanes()); lanes != c.lanes || slowLanes(r) != c.slowLanes {
			t.Errorf("%+v: got %d lanes and %d slow ones", c, lanes, slowLanes(r))
		}
	}
}
