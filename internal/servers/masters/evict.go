package masters

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// Evict creates memory pressure by writing filler keys.
const (
	fillerPrefix = "quorumlock-filler-"
	fillerBytes  = 128 << 10 // large, so that even a busy machine finishes within a lease
	maxFillers   = 640
	headroom     = 1 << 20 // bytes left below the memory limit when filling starts
)

// WithPolicy calls observe with the master's maxmemory-policy set to policy, and always restores
// the setting afterward. observe must not inject faults into this master.
func (m *Master) WithPolicy(ctx context.Context, policy string, observe func() (string, error)) (string, error) {
	return m.do("set the eviction policy of", func() (seen string, err error) {
		s, ok := m.backend.(*redisServer)
		if !ok {
			return "", fmt.Errorf("%w be reconfigured", ErrKind)
		}
		if err = s.limitMemory(ctx, policy, 0); err == nil {
			seen, err = observe()
		}
		return seen, errors.Join(err, s.limitMemory(context.WithoutCancel(ctx), "noeviction", 0))
	})
}

// StayFull leaves the master with the given maxmemory-policy and 95% of its memory in use, until it
// is reset. An embedded master already reports that it is full after [Master.Evict].
func (m *Master) StayFull(ctx context.Context, policy string) error {
	_, err := m.do("fill", func() (string, error) {
		s, ok := m.backend.(*redisServer)
		if !ok {
			return "", nil
		}
		const ballast = 20 * headroom // so that the free 5% are enough for the clients' buffers
		if err := s.client.SetRange(ctx, fillerPrefix+"ballast", ballast, "x").Err(); err != nil {
			return "", err
		}
		used, err := infoNumber(ctx, s.client, "memory", "used_memory")
		if err != nil {
			return "", err
		}
		return "", s.limitMemory(ctx, policy, used+used/19)
	})
	return err
}

func (s *redisServer) Evict(ctx context.Context, policy string, keys []string) (string, error) {
	if len(keys) == 0 || policy == "noeviction" {
		return "", Unsupported("policy %s evicts none of %d keys", policy, len(keys))
	}
	start := time.Now()
	ttl, err := s.shortestTTL(ctx, keys)
	if err != nil {
		return "", err
	}
	before, err1 := infoNumber(ctx, s.client, "stats", "evicted_keys")
	used, err2 := infoNumber(ctx, s.client, "memory", "used_memory")
	if err := errors.Join(err1, err2); err != nil {
		return "", err
	}
	err = s.limitMemory(ctx, policy, used+headroom)
	if err == nil {
		err = s.fillMemory(ctx, keys)
	}
	if err := errors.Join(err, s.freeMemory(context.WithoutCancel(ctx))); err != nil {
		return "", err
	}
	after, err := infoNumber(ctx, s.client, "stats", "evicted_keys")
	if err != nil {
		return "", err
	}
	switch took := time.Since(start); {
	case after-before < len(keys):
		return "", NoEffect("evicted_keys %d -> %d", before, after)
	case took >= ttl:
		return "", NoEffect("the eviction took %v, so a key may have expired instead", took)
	}
	return fmt.Sprintf("maxmemory-policy %s: evicted_keys %d -> %d, gone: %s",
		policy, before, after, strings.Join(keys, " and ")), nil
}

// shortestTTL returns the shortest TTL among keys, all of which must exist.
func (s *redisServer) shortestTTL(ctx context.Context, keys []string) (time.Duration, error) {
	const noTTL, noKey = -1, -2 // special PTTL results, as returned by go-redis
	shortest := time.Duration(math.MaxInt64)
	for _, key := range keys {
		ttl, err := s.client.PTTL(ctx, key).Result()
		switch {
		case err != nil:
			return 0, err
		case ttl == noKey:
			return 0, NoEffect("key %s does not exist", key)
		case ttl != noTTL:
			shortest = min(shortest, ttl)
		}
	}
	return shortest, nil
}

// limitMemory sets the server's eviction policy and memory limit. Zero bytes means no limit.
func (s *redisServer) limitMemory(ctx context.Context, policy string, bytes int) error {
	return errors.Join(
		s.client.ConfigSet(ctx, "maxmemory-policy", policy).Err(),
		s.client.ConfigSet(ctx, "maxmemory", strconv.Itoa(bytes)).Err(),
	)
}

// fillMemory writes filler keys until the given keys have been evicted. Some policies may evict
// fillers first; others can evict only the given keys.
func (s *redisServer) fillMemory(ctx context.Context, keys []string) error {
	filler := strings.Repeat("x", fillerBytes)
	for i := range maxFillers {
		setErr := s.client.Set(ctx, fillerPrefix+strconv.Itoa(i), filler, 0).Err()
		left, err := s.client.Exists(ctx, keys...).Result()
		switch {
		case err != nil:
			return err
		case left == 0:
			return nil
		case setErr != nil:
			return NoEffect("memory is full of keys that the policy does not evict: %w", setErr)
		}
	}
	return NoEffect("the keys still exist after writing %d MB", maxFillers*fillerBytes>>20)
}

// freeMemory lifts the memory limit and deletes the filler keys.
func (s *redisServer) freeMemory(ctx context.Context) error {
	var keys []string
	for i := range maxFillers {
		keys = append(keys, fillerPrefix+strconv.Itoa(i))
	}
	return errors.Join(s.limitMemory(ctx, "noeviction", 0), s.client.Del(ctx, keys...).Err())
}
