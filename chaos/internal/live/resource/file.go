package resource

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/servers/child"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// fileStores keeps each store in a separate file within one folder.
type fileStores struct {
	folder string
	count  atomic.Int64 // number of stores created
}

// Files returns a [Stores] backed by files in a temporary folder.
func Files() (Stores, error) {
	folder, err := child.TempDir()
	if err != nil {
		return nil, err
	}
	return &fileStores{folder: folder}, nil
}

func (s *fileStores) String() string { return "file" }
func (s *fileStores) Close() error   { return os.RemoveAll(s.folder) }

func (s *fileStores) New(_ context.Context, guard chaos.Guard, value int) (chaos.Store, error) {
	if err := checkGuard(guard); err != nil {
		return nil, err
	}
	path := filepath.Join(s.folder, fmt.Sprint("resource-", s.count.Add(1)))
	if err := writeNumber(path, value); err != nil {
		return nil, fmt.Errorf("create a file store: %w", err)
	}
	if guard.UsesTokens() {
		return chaos.NewFenced(guard, fencedFile{fence.NewFile(path)}), nil
	}
	return &fileStore{path: path, guard: chaos.NewMemory(guard, value)}, nil
}

func writeNumber(path string, value int) error {
	return os.WriteFile(path, fmt.Append(nil, value), 0o600)
}

func parseNumber(text []byte, err error) (int, error) {
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(string(text))
}

// A fencedFile is an integer protected by a [fence.File].
type fencedFile struct{ guard *fence.File }

func (f fencedFile) Read(ctx context.Context, token redlock.Token) (int, error) {
	return parseNumber(f.guard.Read(ctx, token))
}

func (f fencedFile) Write(ctx context.Context, token redlock.Token, value int) error {
	return f.guard.Write(ctx, token, fmt.Append(nil, value))
}

// A fileStore is a file protected by a guard that package fence does not provide. Files have no
// conditional write, so the guard runs in this process.
type fileStore struct {
	mu    sync.Mutex
	path  string
	guard chaos.Store
}

func (s *fileStore) Read(ctx context.Context, token redlock.Token) (chaos.Snapshot, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	found, err := s.guard.Read(ctx, token)
	if err == nil {
		found.Value, err = parseNumber(os.ReadFile(s.path))
	}
	return found, err
}

func (s *fileStore) Write(ctx context.Context, token redlock.Token, base chaos.Snapshot, value int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.guard.Write(ctx, token, base, value); err != nil {
		return err
	}
	return writeNumber(s.path, value)
}
