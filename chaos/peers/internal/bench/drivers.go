package bench

import (
	redsyncredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	redsyncrueidis "github.com/go-redsync/redsync/v4/redis/rueidis"
	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidiscompat"
)

// A goRedisMode specifies how a peer's go-redis client sends its requests.
type goRedisMode int

const (
	plain      goRedisMode = iota // each request has a connection to itself
	halfDuplex                    // AutoPipeline's default: one batch at a time
	fullDuplex                    // AutoPipeline sends a batch without waiting for earlier replies
)

func (m goRedisMode) open(c *closers, addr string) (redis.UniversalClient, error) {
	client := c.open([]string{addr})[0]
	if m == plain {
		return client, nil
	}
	options := redis.DefaultBlockingAutoPipelineOptions()
	options.FullDuplex = m == fullDuplex
	return client.AutoPipelineWithOptions(options) // closed together with client
}

// pool connects redsync to a master through go-redis.
func (m goRedisMode) pool(c *closers, addr string) (redsyncredis.Pool, error) {
	client, err := m.open(c, addr)
	return goredis.NewPool(client), err
}

// rueidisPool connects redsync to a master through rueidis, which batches concurrent requests.
func rueidisPool(c *closers, addr string) (redsyncredis.Pool, error) {
	client, err := rueidis.NewClient(rueidis.ClientOption{
		InitAddress:       []string{addr},
		ForceSingleClient: true,
		DisableCache:      true, // spares the master from tracking keys
		PipelineMultiplex: -1,   // a single connection makes the largest batches
	})
	if err != nil {
		return nil, err
	}
	c.add(func() error { client.Close(); return nil })
	return redsyncrueidis.NewPool(rueidiscompat.NewAdapter(client)), nil
}
