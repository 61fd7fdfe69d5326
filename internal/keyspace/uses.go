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
	const noExpiry = -1 // PTTL reply for a key that never expires
	const tokenBits = 53
	type replies struct {
		counter, value *redis.StringCmd
		left           *redis.Cmd
	}
	var all []replies
	pipe := client.Pipeline()
	for _, counter := range counters {
		token := pipe.Get(ctx, counter)
		for _, name := range CountedBy(counter) {
			uses = append(uses, Use{Lock: name, Counter: counter})
			all = append(all, replies{token, pipe.Get(ctx, name), pipe.Do(ctx, "pttl", name)})
		}
	}
	now := time.Now()
	if err := transport.Execute(ctx, pipe); err != nil {
		return nil, err
	}
	for i, r := range all {
		u := &uses[i]
		token, err := strconv.ParseUint(r.counter.Val(), 10, tokenBits)
		u.Counted = err == nil
		u.Age = now.Sub(time.UnixMicro(int64(token)))
		u.Held = r.value.Err() == nil
		u.Kept = IsKept(r.value.Val())
		if left, _ := r.left.Int64(); u.Held && left == noExpiry {
			u.Left = clock.Forever
		} else if u.Held {
			u.Left = time.Duration(min(max(left, 0), maxTTL.Milliseconds())) * time.Millisecond
		}
	}
	return uses, nil
}
