package keyspace

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A Finder picks the keys of locks from the pages of [Strings].
type Finder struct {
	Prefix string // of the names of the locks
	Strict bool   // the clients use strict mode

	Found          []string
	Denied         bool // this user may not read some keys
	ByCounters     bool // this user may not run GETRANGE
	SharedCounters bool // the master has counters of strict mode, although Strict is false
}

// Read adds the locks of one page. It reads the first bytes of every string, because a key without an expiry outlives its counter. A user
// who may not do that finds locks by their counters.
func (f *Finder) Read(ctx context.Context, client redis.Cmdable, page []string) error {
	f.SharedCounters = f.SharedCounters || !f.Strict && slices.ContainsFunc(page, IsSharedCounter)
	var counted, others []string
	for _, key := range page {
		if IsCounter(key) {
			counted = append(counted, CountedBy(key)...)
		} else {
			others = append(others, key)
		}
	}
	if f.Strict {
		return f.add(ctx, client, others, startsAsLock)
	}
	if !f.ByCounters {
		err := f.add(ctx, client, others, func(start string) bool { return startsAsLock(start) && !IsRandomPart(start) })
		if f.ByCounters = deniesRange(err); err != nil && !f.ByCounters {
			return err
		}
	}
	if f.ByCounters {
		return f.add(ctx, client, counted, startsAsLock)
	}
	return f.add(ctx, client, counted, IsRandomPart)
}

// deniesRange reports whether a master has refused GETRANGE itself.
func deniesRange(err error) bool {
	return transport.CauseOf(err) == transport.CauseNoRights || redis.HasErrorPrefix(err, "unknown command")
}

// add adds the keys that have the prefix, and whose value matches.
func (f *Finder) add(ctx context.Context, client redis.Cmdable, keys []string, matches func(string) bool) error {
	pipe, values := client.Pipeline(), map[string]*redis.StringCmd{}
	for _, key := range keys {
		switch lock, _ := SlotOf(key); {
		case !strings.HasPrefix(lock, f.Prefix) && !strings.HasPrefix(key, f.Prefix):
		case f.ByCounters:
			values[key] = pipe.Get(ctx, key)
		default:
			values[key] = pipe.GetRange(ctx, key, 0, startLen-1)
		}
	}
	if err := transport.Execute(ctx, pipe); err != nil {
		return err
	}
	for name, value := range values {
		switch err := value.Err(); {
		case errors.Is(err, redis.Nil), transport.CauseOf(err) == transport.CauseWrongType:
		case transport.DeniesKey(err):
			f.Denied = f.Denied || !strings.HasPrefix(name, "{") // with braces, it is mostly a further key, or the second guess of CountedBy
		case err != nil:
			return err
		case matches(value.Val()):
			f.Found = append(f.Found, name)
		}
	}
	return nil
}
