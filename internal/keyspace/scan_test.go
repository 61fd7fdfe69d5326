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
	const start, second, third, end = 0, 7, 3, 0 // cursors are opaque, except for 0
	failure := errors.New("no answer")
	master := &pagedMaster{replies: []*redis.ScanCmd{
		redis.NewScanCmdResult([]string{"a"}, second, nil),
		redis.NewScanCmdResult(nil, third, nil),
		redis.NewScanCmdResult(nil, 0, failure),
		redis.NewScanCmdResult([]string{"b"}, end, nil),
	}}

	var keys []string
	var errs error
	for scan := Strings(master); !scan.Done(); {
		page, err := scan.Next(t.Context())
		keys = append(keys, page...)
		errs = errors.Join(errs, err)
	}

	assert.Equal(t, []string{"a", "b"}, keys)
	assert.Equal(t, []uint64{start, second, third, third}, master.cursors, "the failed request should be repeated")
	assert.ErrorIs(t, errs, failure)
}
