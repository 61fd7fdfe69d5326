package live

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/live/agent"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/sentinel"
)

// group adapts a run's Sentinel group to [chaos.BackendGroup].
type group struct {
	servers *sentinel.Group
	backend *backend
	lostAt  time.Duration // when the master was killed or isolated
}

func (b *backend) Group() (chaos.BackendGroup, error) {
	if b.group == nil {
		return nil, errors.New("the scenario has no Sentinel group")
	}
	return b.group, nil
}

// others returns the replicas and the Sentinels.
func (g *group) others() (all []agent.Server) {
	for _, r := range g.servers.Replicas {
		all = append(all, r)
	}
	for _, s := range g.servers.Sentinels {
		all = append(all, s)
	}
	return all
}

// startClient starts a client that discovers the master through the Sentinels.
func (g *group) startClient(config agent.Config, resource string) (*agent.Client, error) {
	addresses := g.servers.Addresses()
	config.Sentinel = &addresses
	config.Wait = g.servers.Settings.Wait
	return agent.Start(g.backend.ctx, config, append(g.others(), g.servers.Master), resource)
}

func (g *group) Isolate(masterSide []chaos.BackendClient) (proof string, err error) {
	var otherSide []string
	for _, s := range g.others() {
		otherSide = append(otherSide, s.Name())
	}
	for _, c := range g.backend.clients {
		lost := []string{g.servers.Master.Name()}
		if slices.Contains(masterSide, chaos.BackendClient(c)) {
			lost = otherSide
		}
		if _, err := c.Partition(lost...); err != nil {
			return "", err
		}
	}
	g.lostAt = g.backend.Now()
	return g.servers.Isolate(g.backend.ctx)
}

func (g *group) AwaitFailover() (proof string, err error) {
	b := g.backend
	promoted, err := g.servers.AwaitFailover(b.ctx)
	if err != nil {
		return "", err
	}
	took := b.Now() - g.lostAt
	if err := g.checkDetection(took); err != nil {
		return "", err
	}
	b.masters[0].Master = promoted
	keys, err := promoted.Client().DBSize(b.ctx).Result()
	return fmt.Sprintf("all Sentinels report %s as the master after %.1f s, with %v; it has %d keys",
		promoted.Name(), took.Seconds(), g.servers.Settings, keys), err
}

// checkDetection returns an error if a failover finished so quickly that it must have begun before
// the fault, which can happen after the machine stalls.
func (g *group) checkDetection(took time.Duration) error {
	if took < g.servers.Settings.Detection() {
		return masters.NoEffect("the master was replaced after %v, with %v",
			took.Round(time.Millisecond), g.servers.Settings)
	}
	return nil
}

func (g *group) AwaitRefusal() (proof string, err error) {
	return g.servers.AwaitRefusal(g.backend.ctx)
}

func (g *group) AwaitReplicas() (proof string, err error) {
	ctx := g.backend.ctx
	if err := g.servers.AwaitReplicas(ctx); err != nil {
		return "", err
	}
	for _, r := range g.servers.Replicas {
		if keys, err := r.Client().DBSize(ctx).Result(); err != nil || keys > 0 {
			return "", errors.Join(masters.NoEffect("%s has %d keys", r.Name(), keys), err)
		}
	}
	return "they have 0 keys", nil
}
