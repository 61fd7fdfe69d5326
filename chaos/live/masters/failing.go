package masters

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/await"
)

// FailWrites lets the master answer each write with MISCONF, or ends that fault. Clients do not retry
// that error, so it differs from a silent master. A write that changes nothing is the proof.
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
		case !redis.HasErrorPrefix(err, "MISCONF"):
			return "", NoEffect("a write returns %v", err)
		}
		return err.Error(), nil
	})
}

// FailWrites lets a snapshot fail, after which a server with a schedule for snapshots refuses writes.
func (s *redisServer) FailWrites(ctx context.Context, fail bool) error {
	if !fail {
		return s.client.ConfigSet(ctx, "save", "").Err()
	}
	s.snapshotFailed = true
	obstacle := filepath.Join(s.Dir, "dump.rdb") // no file can replace a folder
	if err := errors.Join(os.RemoveAll(obstacle), os.Mkdir(obstacle, 0o755), s.client.BgSave(ctx).Err()); err != nil {
		return err
	}
	var err error
	ended := await.Until(ctx, 5*time.Millisecond, func() bool {
		var saving string
		saving, err = info(ctx, s.client, "persistence", "rdb_bgsave_in_progress")
		return err != nil || saving == "0"
	})
	return errors.Join(ended, err, os.Remove(obstacle), s.client.ConfigSet(ctx, "save", "3600 1000000").Err())
}
