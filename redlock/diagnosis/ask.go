package diagnosis

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// replies has the replies of one master to the commands of an inspection.
type replies struct {
	clock  clockReading
	info   *redis.StringCmd
	config []*redis.MapStringStringCmd
	rights []rightsTrial
	keys   []*redis.Cmd // for each of Config.Keys
	marker *redis.Cmd

	// scriptTime replaces clock on a server that allows TIME only in a script.
	scriptTime *redis.Cmd
}

// A clockReading is a reply to TIME.
type clockReading struct {
	*redis.TimeCmd
	sent, received time.Time
}

// The first and the last pause before a server that has turned a connection away is asked again.
const (
	minRoomPause = 25 * time.Millisecond
	maxRoomPause = 800 * time.Millisecond
)

// askWhenRoom repeats ask for about 1.5 s while the server turns the connection away. The probes of
// clients that start together can fill a small server, but they end within a few round trips.
func askWhenRoom(ctx context.Context, server *transport.Redis, client redis.UniversalClient, s *Config) *replies {
	for pause := minRoomPause; ; pause *= 2 {
		r := ask(ctx, server, client, s)
		if !transport.TurnedAway(r.clock.Err()) || pause > maxRoomPause {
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

// ask sends all commands of an inspection in one round trip. Afterwards each has a value or an error.
func ask(ctx context.Context, server *transport.Redis, client redis.UniversalClient, s *Config) *replies {
	pipe := client.Pipeline()
	var conn *redis.Conn
	if single, ok := client.(*redis.Client); ok && single.Options().StreamingCredentialsProvider == nil {
		conn = single.Conn() // pipelines may have their own pool, but the first lock should find this connection
		defer conn.Close()
		pipe = conn.Pipeline()
	}
	r := &replies{
		clock: clockReading{TimeCmd: pipe.Time(ctx), sent: time.Now()},
		// Before 7.0, INFO and CONFIG GET accept at most one name.
		info:   pipe.Info(ctx),
		config: []*redis.MapStringStringCmd{pipe.ConfigGet(ctx, "maxmemory-policy"), pipe.ConfigGet(ctx, "*append*")},
		rights: tryRights(ctx, pipe, s),
		marker: askMarker(ctx, pipe, s),
	}
	if s.inGroup {
		r.config = append(r.config, pipe.ConfigGet(ctx, "min-replicas-*"))
	}
	for _, key := range s.Keys { // a server checks the keys of a script even if the script does not touch them
		r.keys = append(r.keys, pipe.Eval(ctx, "return 1", []string{s.prefix + key}))
	}
	r.scriptTime = pipe.Eval(ctx, "return redis.call('TIME')", []string{s.prefix + rightsKey})
	noteScript := server.ProbeScript(ctx, pipe, s.prefix+rightsKey)
	cmds, err := pipe.Exec(ctx)
	r.clock.received = time.Now()
	if noHandshake := r.clock.Err() == nil && r.clock.Val().IsZero(); noHandshake {
		for _, cmd := range cmds {
			cmd.SetErr(err)
		}
	}
	noteScript()
	if m := new(MasterHealth); conn != nil && !s.successor && m.read(r, s) == nil && m.find(isUnfit) != nil {
		transport.Discard(ctx, conn) // the next connection may have another user, or lead to another server
	}
	return r
}

// askTime sends TIME alone, so that neither a handshake nor a disk adds to the round trip.
func askTime(ctx context.Context, client redis.UniversalClient) clockReading {
	return clockReading{sent: time.Now(), TimeCmd: client.Time(ctx), received: time.Now()}
}
