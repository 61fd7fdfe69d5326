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

// aof watches how the append-only file of a redis-server grows, so that it can be cut back to what a disk would have after a
// power loss.
type aof struct {
	dir  string
	stop func() // ends the watch

	mu    sync.Mutex
	path  string    // the file at the last sync; finding it at every tick would take too much of the CPU
	sizes []aofSize // by time; the first is certainly on disk
}

type aofSize struct {
	at    time.Time
	bytes int64
}

// atRisk is how much appendfsync everysec may lose. Redis documents one second, and two if the disk is slow.
const atRisk = time.Second

// file returns the file to which the server appends. Since Redis 7 it is the last of several numbered files.
func (a *aof) file() string {
	parts, err := filepath.Glob(filepath.Join(a.dir, "appendonlydir", "*.incr.aof"))
	if err != nil || len(parts) == 0 {
		return filepath.Join(a.dir, "appendonly.aof")
	}
	return slices.MaxFunc(parts, func(x, y string) int {
		return cmp.Or(cmp.Compare(len(x), len(y)), cmp.Compare(x, y))
	})
}

// sync writes the file to disk, so that a power loss keeps all of it.
func (a *aof) sync() error {
	f, err := os.OpenFile(a.file(), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	stat, err := f.Stat() // before Sync, which need not write what is appended later
	if err != nil {
		return err
	}
	a.mu.Lock()
	a.path, a.sizes = f.Name(), []aofSize{{time.Now(), stat.Size()}}
	a.mu.Unlock()
	return f.Sync()
}

// syncAll is sync of everything that the server has acknowledged. With appendfsync everysec the server delays a write to the
// file while an fsync runs.
func (a *aof) syncAll(ctx context.Context, client *redis.Client) error {
	var delayed int
	var err error
	if late := await.Until(ctx, 5*time.Millisecond, func() bool {
		delayed, err = infoNumber(ctx, client, "persistence", "aof_buffer_length")
		return err != nil || delayed == 0
	}); late != nil {
		return fmt.Errorf("%d bytes are not in the append-only file yet: %w", delayed, late)
	}
	return errors.Join(err, a.sync())
}

// watch records the size regularly until unwatch.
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

func (a *aof) unwatch() {
	if a != nil && a.stop != nil {
		a.stop()
		a.stop = nil
	}
}

func (a *aof) recordSize(now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	stat, err := os.Stat(a.path)
	if err != nil {
		a.path = a.file() // the server has rewritten the file; the next tick tries the new one
		return
	}
	if a.sizes[len(a.sizes)-1].bytes != stat.Size() {
		a.sizes = append(a.sizes, aofSize{now, stat.Size()})
	}
	for len(a.sizes) > 1 && now.Sub(a.sizes[1].at) >= atRisk {
		a.sizes = a.sizes[1:]
	}
}

// cut removes what was not yet on disk at a time from the file of a server that is down, and returns both sizes.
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
		if at.Sub(s.at) >= atRisk {
			to = s.bytes
		}
	}
	return stat.Size(), to, os.Truncate(a.file(), to)
}
