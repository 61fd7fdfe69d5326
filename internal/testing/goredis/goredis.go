// Package goredis constructs the various kinds of go-redis client that the lock is tested with.
package goredis

import (
	"context"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"
)

// Kinds holds a constructor for each kind of client that the transport handles differently. Every
// client connects to a single server.
var Kinds = map[string]func(redis.Options) redis.UniversalClient{
	"plain":               func(o redis.Options) redis.UniversalClient { return redis.NewClient(&o) },
	"wrapped":             func(o redis.Options) redis.UniversalClient { return wrapper{redis.NewClient(&o)} },
	"automatic pipelines": func(o redis.Options) redis.UniversalClient { return Pipelining(redis.NewClient(&o)) },
	"streamed login": func(o redis.Options) redis.UniversalClient {
		o.StreamingCredentialsProvider = streamedLogin{}
		return redis.NewClient(&o)
	},
	"cluster": func(o redis.Options) redis.UniversalClient {
		// Set PoolSize explicitly, because the default is 5 per CPU.
		return redis.NewClusterClient(&redis.ClusterOptions{Dialer: o.Dialer, OnConnect: o.OnConnect, PoolSize: 10,
			ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
				return []redis.ClusterSlot{{End: 16383, Nodes: []redis.ClusterNode{{Addr: o.Addr}}}}, nil
			}})
	},
}

// Pipelining returns an asynchronous client, whose commands return before their replies arrive.
func Pipelining(inner redis.UniversalClient) redis.UniversalClient {
	client, err := inner.AsyncAutoPipeline()
	if err != nil {
		panic(err)
	}
	return client
}

// A wrapper hides a client's concrete type from the transport.
type wrapper struct{ redis.UniversalClient }

type streamedLogin struct{}

func (streamedLogin) Subscribe(auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	return auth.NewBasicCredentials("default", "any"), func() error { return nil }, nil
}
