package sentinel

import (
	"cmp"
	"context"
	"maps"
	"net"

	"github.com/redis/go-redis/v9"
)

// masterName is the name of the group in the Sentinels' configuration.
const masterName = "lock"

// Addresses is a client's view of a group. It can be sent to another process as JSON.
type Addresses struct {
	Sentinels []string
	Routes    map[string]string // maps a server's advertised address to the address to dial
}

// Options returns options for a go-redis failover client. They are the defaults, except that the
// client follows a.Routes and honors context deadlines.
func (a Addresses) Options() *redis.FailoverOptions {
	return &redis.FailoverOptions{
		MasterName:            masterName,
		SentinelAddrs:         a.Sentinels,
		ContextTimeoutEnabled: true,
		Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, cmp.Or(a.Routes[addr], addr))
		},
	}
}

// Through returns a copy of a that routes each connection through a proxy. proxies maps server
// addresses to proxy addresses.
func (a Addresses) Through(proxies map[string]string) Addresses {
	routes := map[string]string{}
	maps.Copy(routes, proxies)
	for known, server := range a.Routes {
		routes[known] = cmp.Or(proxies[server], server)
	}
	return Addresses{Sentinels: a.Sentinels, Routes: routes}
}
