package diagnosis

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/quorumlock/quorumlock/internal/dial"
)

var errAnonymous = errors.New("the server does not report its run_id and role")

// A probe determines which server a new connection reaches. The application's pool is unsuitable
// for this: its connections may be old or too few, and any added to it would stay open.
type probe struct {
	client *redis.Client
	close  func()

	// Result of the last call to ask.
	runID string // empty for a replica, which has no vote
	err   error
}

// newProbe returns a probe that dials with connect and is closed when ctx is done. It inherits the
// options of the application's client so that it authenticates the same way.
func newProbe(ctx context.Context, o redis.Options, connect dial.Func, timeout MasterTimeout) *probe {
	o.DB = 0 // saves a round trip
	return newProbeInDatabase(ctx, o, connect, timeout)
}

// newProbeInDatabase is like newProbe but also selects the application's database.
func newProbeInDatabase(ctx context.Context, o redis.Options, connect dial.Func, timeout MasterTimeout) *probe {
	const bufferSize = 4096
	// In these options, -1 disables a feature, whereas 0 would select the go-redis default.
	o.Dialer = connect
	o.DialTimeout = cmp.Or(o.DialTimeout, -1)
	o.DialerRetries = 1
	o.ReadTimeout = timeout.answer()
	o.WriteTimeout = timeout.answer()
	o.ContextTimeoutEnabled = true
	o.MaxRetries = -1

	// Use a single connection with small buffers, and keep it open for a second query.
	o.PoolSize = 1
	o.MinIdleConns = 0
	o.PipelinePoolSize = -1
	o.PipelineMinIdleConns = 0
	o.ReadBufferSize, o.WriteBufferSize = bufferSize, bufferSize
	o.ConnMaxIdleTime = -1
	o.ConnMaxLifetime = 0
	o.ConnMaxLifetimeReapInterval = 0

	// Disable features that cost extra round trips.
	o.ClientName, o.DisableIdentity = "", true
	o.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}

	// Do not share state with the application's client.
	o.Limiter = nil
	o.OTelRecorder = nil
	o.PushNotificationProcessor = nil
	o.ClientSideCache = nil
	o.ClientSideCacheConfig = nil
	o.CommandMetadata = nil

	client := redis.NewClient(&o)
	// Close the client to interrupt a read, which would otherwise block until its deadline.
	stop := context.AfterFunc(ctx, func() { client.Close() })
	closeProbe := func() {
		stop()
		client.Close()
	}
	return &probe{client: client, close: closeProbe}
}

// ask queries the server's identity and sets p.runID and p.err.
func (p *probe) ask(ctx context.Context) {
	pipe := p.client.Pipeline()
	info := pipe.Info(ctx, "server")
	role := pipe.Info(ctx, "replication")
	_, p.err = pipe.Exec(ctx)
	var m MasterHealth
	m.parseInfo(info.Val() + role.Val())
	p.runID = ""
	switch {
	case !m.hasRunID() || m.Role == "":
		p.err = cmp.Or(p.err, errAnonymous)
	case !m.isReplica():
		p.runID = m.RunID
	}
}

// askAll runs all probes concurrently and waits for them.
func askAll(ctx context.Context, probes []*probe) {
	var asking sync.WaitGroup
	for _, p := range probes {
		asking.Go(func() { p.ask(ctx) })
	}
	asking.Wait()
}

// runIDsOf returns the distinct run_ids of the masters that the probes reached.
func runIDsOf(probes []*probe) (runIDs []string) {
	for _, p := range probes {
		if p.runID != "" && !slices.Contains(runIDs, p.runID) {
			runIDs = append(runIDs, p.runID)
		}
	}
	return runIDs
}
