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

// undeclaredSuffix ends the key in which guard.lua lists the keys that scripts have used and not declared.
const undeclaredSuffix = ":undeclared"

func (f *Filter) listKey() string { return f.config.Lock + undeclaredSuffix }

// Keys returns the keys of the run that exist. The client must be connected to the filter.
func (f *Filter) Keys(ctx context.Context, client *redis.Client) ([]string, error) {
	named, err := f.namedKeys(ctx, client)
	if err != nil {
		return nil, err
	}
	return keysWith(ctx, client, "exists", named)
}

// DeleteKeys ends all connections, and deletes the keys of the run. The client must be connected to the filter.
func (f *Filter) DeleteKeys(ctx context.Context, client *redis.Client) error {
	f.disconnect()
	named, err := f.namedKeys(ctx, client)
	if err != nil || len(named) == 0 {
		return err
	}
	if _, err := keysWith(ctx, client, "del", append(named, f.listKey())); err != nil {
		return err
	}
	left, err := keysWith(ctx, client, "del", named) // the proof needs no other right than the locks do
	if len(left) > 0 {
		return fmt.Errorf("a client still writes %q", left)
	}
	return err
}

// namedKeys returns all keys that commands and scripts have used, except the list of guard.lua.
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

// keysWith sends a command for each key, and returns the keys whose reply is 1.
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
