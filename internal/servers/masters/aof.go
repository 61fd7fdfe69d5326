package masters

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/await"
)

// aof tracks the growth of a redis-server's append-only file, so that the file can be truncated to
// what would have survived a power loss.
type aof struct {
	dir  string
	stop func() // stops the watcher

	mu    sync.Mutex
	path  string    // cached at the last sync; a lookup on every tick would use too much CPU
	sizes []aofSize // oldest first; the first size is known to be on disk
}

type aofSize struct {
	at    time.Time
	bytes int64
}

// lossWindow is the span of recent writes that appendfsync everysec may lose. Redis documents one
// second, or two if the disk is slow.
const lossWindow = time.Second

// file returns the path of the file the server is appending to. Since Redis 7, this is the last of
// several numbered files.
func (a *aof) file() string {
	parts, err := filepath.Glob(filepath.Join(a.dir, "appendonlydir", "*.incr.aof"))
	if err != nil || len(parts) == 0 {
		return filepath.Join(a.dir, "appendonly.aof")
	}
	// Compare lengths first, so that file 10 sorts after file 9.
	return slices.MaxFunc(parts, func(x, y string) int {
		return cmp.Or(cmp.Compare(len(x), len(y)), cmp.Compare(x, y))
	})
}

// sync flushes the file to disk, so that its current contents survive a power loss.
func (a *aof) sync() error {
	f, err := os.OpenFile(a.file(), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	stat, err := f.Stat() // stat first, since Sync may miss data appended later
	if err != nil {
		return err
	}
	a.mu.Lock()
	a.path = f.Name()
	a.sizes = []aofSize{{time.Now(), stat.Size()}}
	a.mu.Unlock()
	return f.Sync()
}

// postponedBytes returns the size of the acknowledged writes that are not in the file yet. With
// appendfsync everysec, the server postpones writing for up to 2 s while an fsync is in progress.
func postponedBytes(ctx context.Context, client *redis.Client) (int, error) {
	return infoNumber(ctx, client, "persistence", "aof_buffer_length")
}

// syncAll is like sync but first waits for the postponed writes to reach the file.
func (a *aof) syncAll(ctx context.Context, client *redis.Client) error {
	var postponed int
	var err error
	if waitErr := await.Until(ctx, 5*time.Millisecond, func() bool {
		postponed, err = postponedBytes(ctx, client)
		return err != nil || postponed == 0
	}); waitErr != nil {
		return fmt.Errorf("%d bytes are not in the append-only file yet: %w", postponed, waitErr)
	}
	return errors.Join(err, a.sync())
}

// watch samples the file size periodically until unwatch is called.
func (a *aof) watch() error {
	if err := a.sync(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	watching.Go(func() {
		await.Until(ctx, 20*time.Millisecond, func() bool {
			a.recordSize(time.Now())
			return false
		})
	})
	a.stop = func() {
		cancel()
		watching.Wait()
	}
	return nil
}

// unwatch stops the watcher, if there is one. a may be nil.
func (a *aof) unwatch() {
	if a != nil && a.stop != nil {
		a.stop()
		a.stop = nil
	}
}

// recordSize samples the file size. Of the samples that are at least lossWindow old, it keeps only
// the newest.
func (a *aof) recordSize(now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	stat, err := os.Stat(a.path)
	if err != nil {
		a.path = a.file() // the server rewrote the file; try the new one on the next tick
		return
	}
	if a.sizes[len(a.sizes)-1].bytes != stat.Size() {
		a.sizes = append(a.sizes, aofSize{now, stat.Size()})
	}
	for len(a.sizes) > 1 && now.Sub(a.sizes[1].at) >= lossWindow {
		a.sizes = a.sizes[1:]
	}
}

// cut truncates the file to what was on disk at the given time and returns the old and new sizes.
// The server must be down.
func (a *aof) cut(at time.Time) (from, to int64, err error) {
	stat, err := os.Stat(a.file())
	if errors.Is(err, fs.ErrNotExist) {
		return 0, 0, nil
	}
	if err != nil {
		return 0, 0, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	to = a.sizes[0].bytes
	for _, s := range a.sizes[1:] {
		if at.Sub(s.at) >= lossWindow {
			to = s.bytes
		}
	}
	return stat.Size(), to, os.Truncate(a.file(), to)
}
