package agent

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
)

// redisClients returns a client for each master. The clients use the default options, except that
// they honor context deadlines. For a Sentinel group, it returns a single failover client whose
// read timeout allows for WAIT.
func (s setup) redisClients() (clients []redis.UniversalClient, err error) {
	if s.Sentinel != nil {
		options := s.Sentinel.Options()
		if s.Wait > 0 {
			options.ReadTimeout = s.Wait + 5*time.Second // the default timeout, on top of WAIT's
		}
		return []redis.UniversalClient{redis.NewFailoverClient(options)}, nil
	}
	for _, url := range s.Masters {
		options, err := redis.ParseURL(url)
		if err != nil {
			return nil, err
		}
		options.ContextTimeoutEnabled = true
		clients = append(clients, redis.NewClient(options))
	}
	return clients, nil
}

// rawRedis implements [chaos.RawRedis]. As with any go-redis client, a context deadline interrupts
// a command immediately, whereas cancellation only prevents further retries.
type rawRedis []redis.UniversalClient

func (r rawRedis) Do(ctx context.Context, master int, command ...string) (text string, ok bool, err error) {
	if master < 0 || master >= len(r) || len(command) == 0 {
		return "", false, fmt.Errorf("%q to master %d of %d: invalid command", command, master+1, len(r))
	}
	reply, err := r[master].Do(ctx, arguments(command)...).Result()
	if err != nil && !errors.Is(err, redis.Nil) {
		return "", false, fmt.Errorf("%s to master %s: %w", command[0], masters.Name(master), err)
	}
	switch reply := reply.(type) {
	case nil:
		return "", false, nil
	case string:
		return reply, true, nil
	case int64:
		return strconv.FormatInt(reply, 10), true, nil
	}
	return "", false, fmt.Errorf("%s to master %s: unexpected reply %v", command[0], masters.Name(master), reply)
}

func arguments(command []string) []any {
	args := make([]any, len(command))
	for i, word := range command {
		args[i] = word
	}
	return args
}

// connection implements [chaos.Connection].
type connection struct{ *redis.Conn }

func (c connection) Do(ctx context.Context, commands ...[]string) ([]string, error) {
	pipeline := c.Pipeline()
	var sent []*redis.Cmd
	for _, command := range commands {
		sent = append(sent, pipeline.Do(ctx, arguments(command)...))
	}
	if _, err := pipeline.Exec(ctx); err != nil && !errors.Is(err, redis.Nil) {
		return nil, err
	}
	replies := make([]string, len(sent))
	for i, cmd := range sent {
		if reply, err := cmd.Result(); err == nil {
			replies[i] = fmt.Sprint(reply)
		} else if !errors.Is(err, redis.Nil) {
			return nil, err
		}
	}
	return replies, nil
}
