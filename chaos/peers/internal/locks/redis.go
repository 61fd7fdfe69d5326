package locks

import (
	"context"

	"github.com/redis/go-redis/v9"
)

// dial returns a client for each master URL. The clients use the go-redis defaults, except that
// requests honor their context, which the timeouts in redsync and the harness rely on.
func dial(ctx context.Context, urls []string) (clients []redis.UniversalClient, err error) {
	for _, url := range urls {
		options, err := redis.ParseURL(url)
		if err != nil {
			return nil, err
		}
		options.ContextTimeoutEnabled = true
		client := redis.NewClient(options)
		// Open a connection, since a running service would already have one. Ignore errors, because
		// an unresponsive master may reply later.
		client.Ping(ctx)
		clients = append(clients, client)
	}
	return clients, nil
}
