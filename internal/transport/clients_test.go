package transport

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
)

// The tests in this file create clients, and send nothing.

// closeOnCleanup returns client, and closes it when the test ends.
func closeOnCleanup[C redis.UniversalClient](t *testing.T, client C) C {
	t.Cleanup(func() { client.Close() })
	return client
}

// neverDial is a dialer that always fails.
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
	ambiguous := &withField{first: inner, second: other}
	cyclic := new(embedding)
	cyclic.UniversalClient = cyclic

	tests := []struct {
		name   string
		client redis.UniversalClient
		want   redis.UniversalClient
	}{
		{name: "no wrapper", client: inner, want: inner},
		{name: "two wrappers", client: &embedding{embedding{inner}}, want: inner},
		{name: "a field", client: &withField{first: inner}, want: inner},
		{name: "embedded before a field", client: &withField{UniversalClient: inner, first: other}, want: inner},
		{name: "two fields", client: ambiguous, want: ambiguous},
		{name: "a wrapper of itself", client: cyclic, want: cyclic},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Same(t, tt.want, Unwrap(tt.client))
		})
	}
}

func TestCheckClientRefusesARingEvenInAWrapper(t *testing.T) {
	ring := closeOnCleanup(t, redis.NewRing(&redis.RingOptions{}))

	require.ErrorContains(t, CheckClient(ring), "redis.Ring")
	require.ErrorContains(t, CheckClient(struct{ redis.UniversalClient }{ring}), "redis.Ring")
	require.ErrorContains(t, NewRedis(ring, 1).admit(t.Context()), "redis.Ring")
}

// CheckClient compares its first argument with the earlier masters. A cluster that was listed twice
// would count twice toward a quorum.
func TestCheckClientGivesAClusterOneVote(t *testing.T) {
	const a, b, c = "127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"
	cluster := func(addrs ...string) redis.UniversalClient {
		return closeOnCleanup(t, redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs}))
	}
	tunneled := closeOnCleanup(t, redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{a}, Dialer: neverDial}))

	t.Run("a shared address is refused", func(t *testing.T) {
		master1, master2 := cluster(c), cluster(b)

		err := CheckClient(cluster(a, b), master1, master2)

		assert.ErrorContains(t, err, "same cluster as master 2")
	})
	t.Run("the same client is refused even with a custom dialer", func(t *testing.T) {
		err := CheckClient(tunneled, tunneled)

		assert.ErrorContains(t, err, "same cluster as master 1")
	})
	t.Run("a shared address is accepted with a custom dialer", func(t *testing.T) {
		err := CheckClient(cluster(a), cluster(b), tunneled)

		assert.NoError(t, err, "a custom dialer may lead anywhere")
	})
}

func TestShardsOfNeedsACluster(t *testing.T) {
	cluster := closeOnCleanup(t, redis.NewClusterClient(&redis.ClusterOptions{Dialer: neverDial}))
	single := closeOnCleanup(t, redis.NewClient(&redis.Options{Dialer: neverDial}))

	assert.NotNil(t, shardsOf(NewRedis(cluster, 1)))
	assert.Nil(t, shardsOf(NewRedis(single, 1)))
}

func TestRoomIsHalfThePoolMinusConnectionsInUse(t *testing.T) {
	client := closeOnCleanup(t, redis.NewClient(&redis.Options{Dialer: neverDial, PoolSize: 20}))

	got := roomIn(client, &redis.PoolStats{TotalConns: 7, IdleConns: 3, PendingRequests: 1})

	assert.Equal(t, 5, got, "10 connections, less 4 in use and 1 requested")
}

// A lane carries one batch at a time over its own connection, and slow lanes are for extensions with
// long timeouts. Lanes may use half of the pool, so a second lane needs a pool of four connections.
func TestNewMastersNotesAPoolWithOnlyOneSlowLane(t *testing.T) {
	tests := []struct {
		name      string
		poolSize  int
		wantSmall bool
	}{
		{name: "one connection", poolSize: 1, wantSmall: true},
		{name: "just too few for two lanes", poolSize: 3, wantSmall: true},
		{name: "enough for two lanes", poolSize: 4, wantSmall: false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			client := closeOnCleanup(t, redis.NewClient(&redis.Options{Dialer: neverDial, PoolSize: tt.poolSize}))

			masters := NewMasters([]Master{NewRedis(client, 1)}, clock.Runtime())

			assert.Equal(t, tt.wantSmall, masters.HasSmallPool())
		})
	}
}

func TestNotePrefixFindsWhatAHookHasPutBeforeAKey(t *testing.T) {
	const beforeHooks, afterHooks = "lock", "app:lock"
	var e endpoint

	e.notePrefix(beforeHooks, afterHooks)

	assert.Equal(t, "app:", e.keyPrefix.Load())
}

func TestLanesLeaveHalfOfThePoolToTheApplication(t *testing.T) {
	tests := []struct {
		name                     string
		size, maxActive, maxIdle int
		wantLanes, wantSlowLanes int
	}{
		{name: "large pool", size: 100, wantLanes: maxLanes, wantSlowLanes: maxLanes},
		{name: "small pool", size: 6, wantLanes: 3, wantSlowLanes: 3},
		{name: "few active connections", size: 100, maxActive: 4, wantLanes: 2, wantSlowLanes: 2},
		{name: "an idle limit spares slow lanes", size: 100, maxIdle: 3, wantLanes: 3, wantSlowLanes: maxLanes},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			o := &redis.Options{
				Dialer:         neverDial,
				PoolSize:       tt.size,
				MaxActiveConns: tt.maxActive,
				MaxIdleConns:   tt.maxIdle,
			}

			r := NewRedis(closeOnCleanup(t, redis.NewClient(o)), 1)

			assert.Len(t, r.forLanes(), tt.wantLanes)
			assert.Equal(t, tt.wantSlowLanes, slowLanes(r))
		})
	}
}
