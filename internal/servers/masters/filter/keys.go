package filter

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
)

// undeclaredSuffix is the suffix of the key in which guard.lua lists the keys that scripts accessed
// without declaring them.
const undeclaredSuffix = ":undeclared"

func (f *Filter) listKey() string { return f.config.Lock + undeclaredSuffix }

// Keys returns the run's keys that currently exist. client must be connected to the filter.
func (f *Filter) Keys(ctx context.Context, client *redis.Client) ([]string, error) {
	named, err := f.namedKeys(ctx, client)
	if err != nil {
		return nil, err
	}
	return keysWith(ctx, client, "exists", named)
}

// DeleteKeys closes all connections and deletes the run's keys. client must be connected to the
// filter.
func (f *Filter) DeleteKeys(ctx context.Context, client *redis.Client) error {
	f.disconnect()
	named, err := f.namedKeys(ctx, client)
	if err != nil || len(named) == 0 {
		return err
	}
	if _, err := keysWith(ctx, client, "del", append(named, f.listKey())); err != nil {
		return err
	}
	// Verify with a second DEL, which requires no permissions beyond those the locks need.
	left, err := keysWith(ctx, client, "del", named)
	if len(left) > 0 {
		return fmt.Errorf("a client is still writing %q", left)
	}
	return err
}

// namedKeys returns every key used by a command or script, except guard.lua's own list key. It adds
// the keys in that list to f.keys.
func (f *Filter) namedKeys(ctx context.Context, client *redis.Client) ([]string, error) {
	undeclared, err := client.Get(ctx, f.listKey()).Result()
	if err != nil && !errors.Is(err, redis.Nil) {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for key := range strings.SplitSeq(undeclared, "\x00") {
		if f.owns(key) {
			f.keys[key] = true
		}
	}
	delete(f.keys, f.listKey())
	return slices.Sorted(maps.Keys(f.keys)), nil
}

// keysWith runs command on each key and returns the keys for which it replies 1.
func keysWith(ctx context.Context, client *redis.Client, command string, keys []string) (found []string, err error) {
	pipe := client.Pipeline()
	var replies []*redis.Cmd
	for _, key := range keys {
		replies = append(replies, pipe.Do(ctx, command, key))
	}
	_, err = pipe.Exec(ctx)
	for i, reply := range replies {
		if reply.Val() == int64(1) {
			found = append(found, keys[i])
		}
	}
	return found, err
}
