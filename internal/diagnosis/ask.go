package diagnosis

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// replies holds one master's replies to the inspection commands.
type replies struct {
	clock       clockReading
	info        *redis.StringCmd
	config      []*redis.MapStringStringCmd
	permissions []permissionCheck
	keys        []*redis.Cmd // one per entry in Config.Keys

	// scriptTime is the fallback for clock on servers that allow TIME only in scripts.
	scriptTime *redis.Cmd
}

// A clockReading is a TIME reply with the local send and receive times.
type clockReading struct {
	*redis.TimeCmd
	sent, received time.Time
}

// Backoff bounds for retrying a server that rejected the connection.
const (
	minConnectBackoff = 25 * time.Millisecond
	maxConnectBackoff = 800 * time.Millisecond
)

// askWithRetry is like ask but retries for about 1.5s while the server rejects the connection. When
// many clients start at once, their probes can exhaust a small server's connection limit, but only
// for a few round trips. It stops retrying once the client has started; see Config.started.
func askWithRetry(ctx context.Context, server *transport.Redis, client redis.UniversalClient, s *Config) *replies {
	for pause := minConnectBackoff; ; pause *= 2 {
		r := ask(ctx, server, client, s)
		if !transport.TurnedAway(r.clock.Err()) || pause > maxConnectBackoff {
			return r
		}
		select {
		case <-time.After(pause*3/4 + rand.N(pause/2)):
		case <-s.started:
			return r
		case <-ctx.Done():
			return r
		}
	}
}

// ask sends all inspection commands in one round trip. On return, every command has either a value
// or an error. If the replies show that the master is unfit, ask also discards the connection that
// it borrowed, unless s.successor is set.
func ask(ctx context.Context, server *transport.Redis, client redis.UniversalClient, s *Config) *replies {
	pipe := client.Pipeline()
	var conn *redis.Conn
	if single, ok := client.(*redis.Client); ok && single.Options().StreamingCredentialsProvider == nil {
		// Pipelines may use a separate pool. Take a connection from the main pool so that the first
		// acquisition can reuse it.
		conn = single.Conn()
		defer conn.Close()
		pipe = conn.Pipeline()
	}
	r := &replies{
		clock: clockReading{TimeCmd: pipe.Time(ctx), sent: time.Now()},
		// Before Redis 7.0, CONFIG GET accepts only one argument.
		config: []*redis.MapStringStringCmd{
			pipe.ConfigGet(ctx, "maxmemory-policy"),
			pipe.ConfigGet(ctx, "*append*"),
		},
		permissions: tryCommands(ctx, pipe, s),
	}
	if s.inGroup {
		r.config = append(r.config, pipe.ConfigGet(ctx, "min-replicas-*"))
	}
	// The server checks access to a script's keys even if the script never touches them.
	for _, key := range s.Keys {
		r.keys = append(r.keys, pipe.Eval(ctx, "return 1", []string{s.prefix + key}))
	}
	r.scriptTime = pipe.Eval(ctx, "return redis.call('TIME')", []string{s.prefix + testKey})
	info, noteScript := server.ProbeScript(ctx, pipe, s.prefix+testKey)
	r.info = info
	cmds, err := pipe.Exec(ctx)
	r.clock.received = time.Now()
	// If the handshake failed, the commands have neither a value nor an error.
	if noHandshake := r.clock.Err() == nil && r.clock.Val().IsZero(); noHandshake {
		for _, cmd := range cmds {
			cmd.SetErr(err)
		}
	}
	noteScript()
	if m := new(MasterHealth); conn != nil && !s.successor && m.read(r, s) == nil && m.find(isUnfit) != nil {
		// A new connection may authenticate as a different user or reach a different server.
		transport.Discard(ctx, conn)
	}
	return r
}

// askTime sends TIME on its own, so that the round trip includes no handshake or disk I/O.
func askTime(ctx context.Context, client redis.UniversalClient) clockReading {
	return clockReading{sent: time.Now(), TimeCmd: client.Time(ctx), received: time.Now()}
}
