//go:build long

package docker

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// An engine answers 409 while it removes a container for an earlier request, which may have timed out
// or come from another harness. The container's port and folder are in use until that removal ends.
func TestRemoveWaitsForARemovalInProgress(t *testing.T) {
	const conflicts = 2
	tests := []struct {
		name    string
		then    int // the engine's answer after the conflicts
		wantErr string
	}{
		{name: "the earlier removal succeeds", then: http.StatusNotFound},
		{name: "the earlier removal fails, and ours succeeds", then: http.StatusNoContent},
		{name: "both fail", then: http.StatusInternalServerError, wantErr: "API error (500)"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var requests atomic.Int32
			e := engineThatAnswersRemovals(t, func() int {
				if requests.Add(1) <= conflicts {
					return http.StatusConflict
				}
				return tt.then
			})

			err := e.remove(testenv.Bounded(t), "c0")

			if tt.wantErr == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, tt.wantErr)
			}
			assert.Equal(t, int32(conflicts+1), requests.Load(), "requests")
		})
	}
}

func TestRemoveFailsIfARemovalInProgressOutlastsItsContext(t *testing.T) {
	ctx, giveUp := context.WithCancel(testenv.Bounded(t))
	defer giveUp()
	var requests atomic.Int32
	e := engineThatAnswersRemovals(t, func() int {
		if requests.Add(1) == 2 {
			giveUp()
		}
		return http.StatusConflict
	})

	err := e.remove(ctx, "c0")

	require.ErrorIs(t, err, context.Canceled)
	assert.ErrorContains(t, err, "remove container c0")
	assert.ErrorContains(t, err, "API error (409)", "the error must keep the engine's reason")
}

// engineThatAnswersRemovals connects to a mock engine, which answers each removal with a status.
func engineThatAnswersRemovals(t *testing.T, status func() int) *engine {
	t.Helper()
	mock := http.NewServeMux()
	mock.HandleFunc("DELETE /containers/c0", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status()) })
	serveEngine(t, mock)
	e, err := connectEngine()
	require.NoError(t, err)
	return e
}
