package main

import (
	"cmp"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/masterlist"
)

func TestMasterListCombinesSeveralFlags(t *testing.T) {
	tests := map[string]struct {
		flags   []string
		wantErr string
	}{
		"the quorum comes first":      {flags: []string{"a:1,quorum=3", "b:1", "c:1"}},
		"the quorum comes last":       {flags: []string{"a:1", "b:1,c:1,quorum=3"}},
		"the quorum stands alone":     {flags: []string{"a:1", "quorum=3", "b:1,c:1"}},
		"the quorum is repeated":      {flags: []string{"a:1,quorum=3", "b:1,quorum=3", "c:1"}},
		"two quorums are in conflict": {flags: []string{"a:1,quorum=3", "b:1,c:1", "quorum=2"}, wantErr: "twice"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			var list masterList
			var err error

			for _, flag := range tt.flags {
				err = cmp.Or(err, list.add("--masters", flag, masterlist.ParseLine))
			}

			if tt.wantErr != "" {
				assert.ErrorContains(t, err, tt.wantErr)
				return
			}
			assert.NoError(t, err)
			assert.Equal(t, 3, list.quorum)
			assert.Len(t, list.urls, 3)
		})
	}
}
