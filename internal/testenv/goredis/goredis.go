// Package goredis has the kinds of go-redis clients that tests give to a lock.
package goredis

import (
	"context"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"
)

// Kinds has a client of one server for each way in which the transport uses a client.
var Kinds = map[string]func(redis.Options) redis.UniversalClient{
	"plain":               func(o redis.Options) redis.UniversalClient { return redis.NewClient(&o) },
	"wrapped":             func(o redis.Options) redis.UniversalClient { return wrapper{redis.NewClient(&o)} },
	"automatic pipelines": func(o redis.Options) redis.UniversalClient { return Pipelining(redis.NewClient(&o)) },
	"streamed login": func(o redis.Options) redis.UniversalClient {
		o.StreamingCredentialsProvider = streamedLogin{}
		return redis.NewClient(&o)
	},
	"cluster": func(o redis.Options) redis.UniversalClient {
		return redis.NewClusterClient(&redis.ClusterOptions{Dialer: o.Dialer, OnConnect: o.OnConnect, PoolSize: 10, // the default is 5 for each CPU
			ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
				return []redis.ClusterSlot{{End: 16383, Nodes: []redis.ClusterNode{{Addr: o.Addr}}}}, nil
			}})
	},
}

// Pipelining returns a client whose commands return before their replies.
func Pipelining(inner redis.UniversalClient) redis.UniversalClient {
	client, err := inner.AsyncAutoPipeline()
	if err != nil {
		panic(err)
	}
	return client
}

// A wrapper is a client of a type that the transport does not know.
type wrapper struct{ redis.UniversalClient }

type streamedLogin struct{}

func (streamedLogin) Subscribe(auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	return auth.NewBasicCredentials("default", "any"), func() error { return nil }, nil
}
