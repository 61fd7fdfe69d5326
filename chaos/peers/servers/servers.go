//go:build unix

// Package servers is plumbing of the chaos harness: it runs the servers of the locks that do not
// use Redis. Each process runs one server. A signal that stops or kills the process does the same
// to its server. A server that was killed and is started again in the same folder has its data.
package servers

import (
	"context"
	"fmt"
	"time"
)

// A Kind is a system whose servers this package runs.
type Kind struct {
	Name string

	// Measured tells the reader of the measurements how the servers run with Config.Defaults, and what differs in the scenarios.
	Measured string

	// Version returns the name and version of the server, such as "etcd 3.6.5", or an error if this machine cannot run it.
	Version func() (string, error)

	// Run runs a server until it fails or ctx ends. It reports when the server is ready, and whether the server leads its cluster.
	Run func(ctx context.Context, c Config, report func(Event)) error

	// Time reads the wall clock of a running server.
	Time func(ctx context.Context, c Config) (time.Time, error)
}

// Config says where a server runs.
type Config struct {
	Dir    string   // an existing folder for its data, which the user postgres can enter
	Client string   // host:port for clients
	Peers  []string // host:port of each server of the cluster, for the other servers
	Index  int      // of this server in Peers

	// Advertise has a relay for each of Peers, through which the members of etcd reach each other. It is optional.
	Advertise []string

	// Defaults keeps the system's own timeouts and its fsync, for measurements. Scenarios need shorter leases than these allow, and take
	// the power from no server.
	Defaults bool
}

// Event has one field: "ready" once the server replies to clients, or "leader".
type Event map[string]bool

// All returns all systems.
func All() []Kind { return []Kind{etcd, postgreSQL, zooKeeper} }

// ByName returns a system.
func ByName(name string) (Kind, error) {
	for _, kind := range All() {
		if kind.Name == name {
			return kind, nil
		}
	}
	return Kind{}, fmt.Errorf("no server has the name %q", name)
}

// reportLeader reports whether a server leads its cluster, now and after each change. It returns when the server has ended or ctx ends.
func reportLeader(ctx context.Context, ended <-chan struct{}, leads func() bool, report func(Event)) {
	tick := time.NewTicker(100 * time.Millisecond) // each look costs CPU time, which clients on a small machine need
	defer tick.Stop()
	leader := leads()
	report(Event{"leader": leader})
	for {
		select {
		case <-tick.C:
		case <-ended:
			return
		case <-ctx.Done():
			return
		}
		if now := leads(); now != leader {
			leader = now
			report(Event{"leader": leader})
		}
	}
}
