package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/workload"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
)

// A client process sends its errors to the harness as JSON, and errors.Is must still recognize them.
func TestReplyPreservesTheErrorKind(t *testing.T) {
	tests := []struct {
		name string
		sent error
	}{
		{name: "unknown kind", sent: errors.New("other")},
		{name: "stale token", sent: fmt.Errorf("read: %w", chaos.ErrStale)},
		{name: "fault without effect", sent: masters.NoEffect("nothing")},
		{name: "client gave up", sent: workload.ErrGaveUp},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			text, err := json.Marshal(failed(tt.sent))
			require.NoError(t, err)
			var received reply
			require.NoError(t, json.Unmarshal(text, &received))

			require.NotNil(t, received.Err)
			assert.EqualError(t, received.Err, tt.sent.Error())
			for _, kind := range codes {
				assert.Equal(t, errors.Is(tt.sent, kind), errors.Is(received.Err, kind), "whether the error is %q", kind)
			}
		})
	}
}
