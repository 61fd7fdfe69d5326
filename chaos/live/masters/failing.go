package masters

import (
	"context"
	"fmt"

	"github.com/redis/go-redis/v9"
)

// FailWrites lets the master answer each write with an error, or ends that fault. A write that changes
// nothing is the proof.
func (m *Master) FailWrites(ctx context.Context, fail bool) (proof string, err error) {
	return m.do("fail the writes of", func() (string, error) {
		backend, ok := m.backend.(interface {
			FailWrites(context.Context, bool) error
		})
		if !ok {
			return "", fmt.Errorf("%w: it has no settings", ErrKind)
		}
		if err := backend.FailWrites(ctx, fail); err != nil {
			return "", err
		}
		err := m.client.Del(ctx, "quorumlock-no-such-key").Err()
		switch {
		case !fail:
			return "", err
		case !redis.HasErrorPrefix(err, "NOREPLICAS"):
			return "", NoEffect("a write returns %v", err)
		}
		return err.Error(), nil
	})
}

// FailWrites demands a replica, which the server does not have.
func (s *redisServer) FailWrites(ctx context.Context, fail bool) error {
	replicas := "0"
	if fail {
		replicas = "1"
	}
	return s.client.ConfigSet(ctx, "min-replicas-to-write", replicas).Err()
}
