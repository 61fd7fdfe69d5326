package keyspace

import (
	"context"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// maxTTL mirrors redlock.MaxTTL.
const maxTTL = 365 * 24 * time.Hour

// A Use describes the state of a lock in one database.
type Use struct {
	Lock, Counter string        // key names
	Counted       bool          // the counter holds a token
	Age           time.Duration // age of that token according to the local clock
	Held          bool          // the lock key exists
	Kept          bool          // the key is being kept for a minimum hold
	Left          time.Duration // the key's TTL; clock.Forever if it has none, 0 if unknown
}

// ReadUses returns the state of the locks associated with counters. A key counts as missing if it
// is not a string or the user may not read it, and so does a counter that holds no valid token.
func ReadUses(ctx context.Context, client *redis.Client, counters []string) (uses []Use, err error) {
	const tokenBits = 53
	var keys []string
	for _, counter := range counters {
		keys = append(keys, counter)
		for _, name := range CountedBy(counter) {
			uses = append(uses, Use{Lock: name, Counter: counter})
			keys = append(keys, name)
		}
	}
	now := time.Now()
	values, err := readStrings(ctx, client, keys)
	if err != nil {
		return nil, err
	}
	var held []*Use
	for i := range uses {
		u := &uses[i]
		token, err := strconv.ParseUint(values[u.Counter], 10, tokenBits)
		u.Counted = err == nil
		u.Age = now.Sub(time.UnixMicro(int64(token)))
		if value, ok := values[u.Lock]; ok {
			u.Held, u.Kept = true, IsKept(value)
			held = append(held, u)
		}
	}
	if err := readLeft(ctx, client, held); err != nil {
		return nil, err
	}
	return uses, nil
}

// readStrings returns the values of the keys that are strings and that the user may read.
func readStrings(ctx context.Context, client *redis.Client, keys []string) (map[string]string, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	values := make(map[string]string, len(keys))
	all, err := client.MGet(ctx, keys...).Result()
	for i, value := range all {
		if text, ok := value.(string); ok {
			values[keys[i]] = text
		}
	}
	if !transport.IsAnswer(err) {
		return values, err
	}
	// MGET fails as a whole if one key is denied, or if the keys are in different slots of a cluster.
	pipe := client.Pipeline()
	replies := make([]*redis.StringCmd, len(keys))
	for i, key := range keys {
		replies[i] = pipe.Get(ctx, key)
	}
	if err := transport.Execute(ctx, pipe); err != nil {
		return nil, err
	}
	for i, reply := range replies {
		if reply.Err() == nil {
			values[keys[i]] = reply.Val()
		}
	}
	return values, nil
}

// readLeft sets the Left field of each held lock.
func readLeft(ctx context.Context, client *redis.Client, held []*Use) error {
	const noExpiry = -1 // PTTL reply for a key that never expires
	pipe := client.Pipeline()
	replies := make([]*redis.Cmd, len(held))
	for i, u := range held {
		replies[i] = pipe.Do(ctx, "pttl", u.Lock)
	}
	if err := transport.Execute(ctx, pipe); err != nil {
		return err
	}
	for i, u := range held {
		if left, _ := replies[i].Int64(); left == noExpiry {
			u.Left = clock.Forever
		} else {
			u.Left = time.Duration(min(max(left, 0), maxTTL.Milliseconds())) * time.Millisecond
		}
	}
	return nil
}
