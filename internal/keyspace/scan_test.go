package keyspace

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/redis/go-redis/v9"
)

// pagedMaster answers each SCAN with its next reply.
type pagedMaster struct {
	redis.Cmdable
	replies []*redis.ScanCmd
	cursors []uint64 // of the requests
}

func (m *pagedMaster) ScanType(_ context.Context, cursor uint64, _ string, _ int64, _ string) *redis.ScanCmd {
	m.cursors = append(m.cursors, cursor)
	return m.replies[len(m.cursors)-1]
}

func TestScanContinuesAfterAnEmptyPageAndAnError(t *testing.T) {
	failure := errors.New("no answer")
	master := &pagedMaster{replies: []*redis.ScanCmd{
		redis.NewScanCmdResult([]string{"a"}, 7, nil),
		redis.NewScanCmdResult(nil, 3, nil),
		redis.NewScanCmdResult(nil, 0, failure),
		redis.NewScanCmdResult([]string{"b"}, 0, nil),
	}}
	var keys []string
	var errs error
	for scan := Strings(master); !scan.Done(); {
		page, err := scan.Next(t.Context())
		keys, errs = append(keys, page...), errors.Join(errs, err)
	}
	if !slices.Equal(keys, []string{"a", "b"}) || !slices.Equal(master.cursors, []uint64{0, 7, 3, 3}) || !errors.Is(errs, failure) {
		t.Errorf("keys %q, cursors %v, errors %v", keys, master.cursors, errs)
	}
}
