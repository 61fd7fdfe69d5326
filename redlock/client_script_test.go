package redlock_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestScriptErrorNamesItsFileAndLine(t *testing.T) {
	masterstest.Need(t, masters.Process)
	addr := masterstest.Start(t, masters.Config{Kind: masters.Process, N: 1, Dir: t.TempDir()})[0].Addr()
	for _, c := range []struct {
		file, line string
		wrapped    bool
	}{
		{"batch.lua", "local texts = ", false},
		{"grant.lua", "local counter, ", false},
		{"run.lua", "for i, r in ", false},
		{"run.lua", "for i, r in ", true},
		{"identify.lua", "local role = ", true},
	} {
		source, err := os.ReadFile("transport/scripts/" + c.file)
		testenv.NoError(t, err)
		before, _, _ := strings.Cut(string(source), c.line)
		want := fmt.Sprintf("%s:%d", c.file, 1+strings.Count(before, "\n"))

		var client redis.UniversalClient = redis.NewClient(&redis.Options{Addr: addr})
		defer client.Close()
		if client.AddHook(faultBefore(c.line)); c.wrapped {
			client = struct{ redis.UniversalClient }{client}
		}
		queues := transport.NewMasters([]transport.Master{transport.NewRedis(client, 1)}, clock.System())
		defer queues.Close()
		err = queues.Ask(t.Context(), 0, transport.Request{Op: transport.OpLeave, Name: "lock", Timeout: time.Minute}).Err
		if !transport.IsAnswer(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an answer that names %s", err, want)
		}
	}
}

// faultBefore is a hook that puts a fault into one line of the script.
type faultBefore string

func (line faultBefore) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if args := cmd.Args(); cmd.Name() == "eval" {
			args[1] = strings.Replace(args[1].(string), string(line), "unpack(nil) "+string(line), 1)
		}
		return next(ctx, cmd)
	}
}

func (faultBefore) DialHook(next redis.DialHook) redis.DialHook { return next }
func (faultBefore) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}
