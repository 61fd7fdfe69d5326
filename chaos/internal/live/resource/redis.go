package resource

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

var (
	//go:embed scripts/read.lua
	readLua string
	//go:embed scripts/write.lua
	writeLua string

	readScript  = redis.NewScript(readLua)
	writeScript = redis.NewScript(writeLua)
)

// redisStores keeps each store in a hash, guarded by a script, on a Redis server that holds no
// locks.
type redisStores struct {
	client *redis.Client
	prefix string
	count  atomic.Int64 // number of stores created
}

// Redis returns a [Stores] backed by the Redis server at url. All its keys start with prefix.
func Redis(url, prefix string) (Stores, error) {
	options, err := redis.ParseURL(url)
	if err != nil {
		return nil, errors.New("the Redis URL is invalid") // err may contain a password
	}
	options.ContextTimeoutEnabled = true
	options.MaxRetries = -1 // never retry: a write may have been applied even if its reply was lost
	return &redisStores{client: redis.NewClient(options), prefix: prefix}, nil
}

func (s *redisStores) String() string { return "redis" }

func (s *redisStores) New(ctx context.Context, guard chaos.Guard, value int) (chaos.Store, error) {
	if err := checkGuard(guard); err != nil {
		return nil, err
	}
	key := fmt.Sprintf("%s-resource-%d", s.prefix, s.count.Add(1))
	if err := s.client.HSet(ctx, key, "value", value, "version", 0, "mark", 0).Err(); err != nil {
		return nil, fmt.Errorf("create a store in Redis: %w", err)
	}
	if guard.UsesTokens() {
		return chaos.NewFenced(guard, fencedHash{fence.NewRedis(s.client, key)}), nil
	}
	return redisStore{s.client, key, guard}, nil
}

func (s *redisStores) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), operationTimeout)
	defer cancel()
	var err error
	for n := s.count.Load(); n > 0 && err == nil; n-- {
		err = s.client.Del(ctx, fmt.Sprintf("%s-resource-%d", s.prefix, n)).Err()
	}
	return cmp.Or(err, s.client.Close())
}

// A fencedHash is an integer protected by a [fence.Redis].
type fencedHash struct{ guard *fence.Redis }

func (h fencedHash) Read(ctx context.Context, token redlock.Token) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	text, ok, err := h.guard.Get(ctx, token)
	switch {
	case err != nil:
		return 0, err
	case !ok:
		return 0, errors.New("Redis store: the value does not exist")
	}
	return strconv.Atoi(text)
}

func (h fencedHash) Write(ctx context.Context, token redlock.Token, value int) error {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	return h.guard.Set(ctx, token, strconv.Itoa(value))
}

// A redisStore is a hash protected by a guard that package fence does not provide.
type redisStore struct {
	client *redis.Client
	key    string
	guard  chaos.Guard
}

func (s redisStore) Read(ctx context.Context, token redlock.Token) (found chaos.Snapshot, err error) {
	reply, err := s.run(ctx, readScript, token, chaos.Snapshot{}, string(s.guard), formatToken(token))
	if err != nil {
		return found, err
	}
	found.Value, err = strconv.Atoi(reply[1])
	if err == nil {
		found.Version, err = strconv.Atoi(reply[2])
	}
	return found, err
}

func (s redisStore) Write(ctx context.Context, token redlock.Token, base chaos.Snapshot, value int) error {
	_, err := s.run(ctx, writeScript, token, base, string(s.guard), formatToken(token), base.Version, value)
	return err
}

// formatToken converts token to a string, because Lua formats large numbers in scientific notation.
func formatToken(token redlock.Token) string { return strconv.FormatInt(token, 10) }

func (s redisStore) run(ctx context.Context, script *redis.Script, token redlock.Token, base chaos.Snapshot, args ...any) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	reply, err := script.Run(ctx, s.client, []string{s.key}, args...).StringSlice()
	if err != nil {
		return nil, fmt.Errorf("Redis store: %w", err)
	}
	if reply[0] == "stale" {
		found, err := strconv.ParseInt(reply[1], 10, 64)
		if err != nil {
			return nil, fmt.Errorf("Redis store: %w", err)
		}
		// The script returns either the mark or the version, whichever StaleError uses for this
		// guard.
		return nil, chaos.StaleError(s.guard, token, base, found, int(found))
	}
	return reply, nil
}
