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

var errAnonymous = errors.New("the server does not tell its run_id and its role")

// A probe asks which server a new connection reaches. The connections of the application's pool
// cannot tell: they may be old or too few, and further ones would stay open.
type probe struct {
	client *redis.Client
	close  func()

	// Of the last question:
	runID string // empty for a replica, because that has no vote
	err   error
}

// newProbe returns a probe that connects with connect, and ends with ctx. It starts from all options
// of the application's client, so that it logs in the same way.
func newProbe(ctx context.Context, o redis.Options, connect dial.Func, timeout MasterTimeout) *probe {
	o.DB = 0 // saves a round trip
	return newProbeInDatabase(ctx, o, connect, timeout)
}

// newProbeInDatabase works like newProbe, and also selects the application's database.
func newProbeInDatabase(ctx context.Context, o redis.Options, connect dial.Func, timeout MasterTimeout) *probe {
	const bufferSize = 4096
	o.Dialer, o.DialTimeout, o.DialerRetries = connect, cmp.Or(o.DialTimeout, -1), 1
	o.ReadTimeout, o.WriteTimeout, o.ContextTimeoutEnabled, o.MaxRetries = timeout.answer(), timeout.answer(), true, -1

	// One small connection, which stays for a second question.
	o.PoolSize, o.MinIdleConns, o.PipelinePoolSize, o.PipelineMinIdleConns = 1, 0, -1, 0
	o.ReadBufferSize, o.WriteBufferSize = bufferSize, bufferSize
	o.ConnMaxIdleTime, o.ConnMaxLifetime, o.ConnMaxLifetimeReapInterval = -1, 0, 0

	// These would cost round trips.
	o.ClientName, o.DisableIdentity = "", true
	o.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}

	// These have state that belongs to the application's client.
	o.Limiter, o.OTelRecorder, o.PushNotificationProcessor = nil, nil, nil
	o.ClientSideCache, o.ClientSideCacheConfig, o.CommandMetadata = nil, nil, nil

	client := redis.NewClient(&o)
	stop := context.AfterFunc(ctx, func() { client.Close() }) // a read ends only at the deadline otherwise
	return &probe{client: client, close: func() { stop(); client.Close() }}
}

func (p *probe) ask(ctx context.Context) {
	pipe := p.client.Pipeline()
	info, role := pipe.Info(ctx, "server"), pipe.Info(ctx, "replication")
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

// askAll lets all probes ask at the same time.
func askAll(ctx context.Context, probes []*probe) {
	var asking sync.WaitGroup
	for _, p := range probes {
		asking.Go(func() { p.ask(ctx) })
	}
	asking.Wait()
}

// runIDsOf returns the run_id of each master that the probes have reached.
func runIDsOf(probes []*probe) (runIDs []string) {
	for _, p := range probes {
		if p.runID != "" && !slices.Contains(runIDs, p.runID) {
			runIDs = append(runIDs, p.runID)
		}
	}
	return runIDs
}
