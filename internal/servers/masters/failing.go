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

// FailWrites makes the master reject every write with a MISCONF error, or accept writes again if
// fail is false. This differs from an unresponsive master in that clients do not retry the error.
// The fault is verified with a no-op write.
func (m *Master) FailWrites(ctx context.Context, fail bool) (proof string, err error) {
	return m.do("make writes fail on", func() (string, error) {
		backend, ok := m.backend.(interface {
			FailWrites(context.Context, bool) error
		})
		if !ok {
			return "", fmt.Errorf("%w be reconfigured", ErrKind)
		}
		if err := backend.FailWrites(ctx, fail); err != nil {
			return "", err
		}
		err := m.client.Del(ctx, "quorumlock-no-such-key").Err()
		switch {
		case !fail:
			return "", err
		case !redis.HasErrorPrefix(err, "MISCONF"):
			return "", NoEffect("a write returned %v", err)
		}
		return err.Error(), nil
	})
}

// FailWrites forces a snapshot to fail and then enables scheduled snapshots, which makes the server
// refuse writes.
func (s *redisServer) FailWrites(ctx context.Context, fail bool) error {
	if !fail {
		return s.client.ConfigSet(ctx, "save", "").Err()
	}
	s.snapshotFailed = true
	obstacle := filepath.Join(s.Dir, "dump.rdb") // the snapshot cannot be renamed over a folder
	if err := errors.Join(os.RemoveAll(obstacle), os.Mkdir(obstacle, 0o755), s.client.BgSave(ctx).Err()); err != nil {
		return err
	}
	var err error
	waitErr := await.Until(ctx, 5*time.Millisecond, func() bool {
		var saving string
		saving, err = info(ctx, s.client, "persistence", "rdb_bgsave_in_progress")
		return err != nil || saving == "0"
	})
	// The schedule, an hour and a million changes, is too long to trigger another snapshot.
	return errors.Join(waitErr, err, os.Remove(obstacle), s.client.ConfigSet(ctx, "save", "3600 1000000").Err())
}
