package redlock_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// The script is assembled from several Lua files, so the line number in a Redis error means nothing
// to a reader. Each case makes one line fail, and expects the error to name its place in the file.
func TestScriptErrorNamesItsFileAndLine(t *testing.T) {
	masterstest.Need(t, masters.Process)
	addr := masterstest.Start(t, masters.Config{Kind: masters.Process, N: 1, Dir: t.TempDir()})[0].Addr()
	tests := map[string]struct {
		file    string
		line    string // the start of the line that fails
		wrapped bool   // the go-redis client is hidden inside an unknown type
	}{
		"batch":                    {file: "batch.lua", line: "local texts = "},
		"grant":                    {file: "grant.lua", line: "local counter, "},
		"run":                      {file: "run.lua", line: "for i, r in "},
		"run, wrapped client":      {file: "run.lua", line: "for i, r in ", wrapped: true},
		"identify, wrapped client": {file: "identify.lua", line: "local details = ", wrapped: true},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			source, err := os.ReadFile("../internal/transport/scripts/" + test.file)
			require.NoError(t, err)
			before, _, _ := strings.Cut(string(source), test.line)
			want := fmt.Sprintf("%s:%d", test.file, 1+strings.Count(before, "\n"))

			var client redis.UniversalClient = redis.NewClient(&redis.Options{Addr: addr})
			defer client.Close()
			client.AddHook(faultBefore{line: test.line})
			if test.wrapped {
				client = struct{ redis.UniversalClient }{client}
			}
			queues := transport.NewMasters([]transport.Master{transport.NewRedis(client, 1)}, clock.System())
			defer queues.Close()
			// This request serves only to run the script.
			leave := transport.Request{Op: transport.OpLeave, Name: "lock", Timeout: time.Minute}

			err = queues.Ask(t.Context(), 0, leave).Err

			assert.ErrorContains(t, err, want)
			assert.True(t, transport.IsAnswer(err), "the error must count as the master's reply: %v", err)
		})
	}
}

// faultBefore is a hook that inserts a failing Lua call at the start of one line of the script.
type faultBefore struct {
	idleHook
	line string
}

func (h faultBefore) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if args := cmd.Args(); cmd.Name() == "eval" {
			args[1] = strings.Replace(args[1].(string), h.line, "unpack(nil) "+h.line, 1)
		}
		return next(ctx, cmd)
	}
}
