package keyspace

import (
	"context"
	"errors"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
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
		keys = append(keys, page...)
		errs = errors.Join(errs, err)
	}

	assert.Equal(t, []string{"a", "b"}, keys)
	assert.Equal(t, []uint64{0, 7, 3, 3}, master.cursors, "the failed request should be repeated")
	assert.ErrorIs(t, errs, failure)
}
