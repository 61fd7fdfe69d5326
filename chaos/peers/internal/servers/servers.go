//go:build unix

// Package servers runs the servers for locks that do not use Redis. It is an implementation detail
// of the chaos harness.
//
// Each process runs one server, and a signal that suspends or kills the process has the same effect
// on the server. A killed server keeps its data if it is restarted in the same folder.
package servers

import (
	"context"
	"fmt"
	"time"
)

// A Kind describes a system whose servers this package can run.
type Kind struct {
	Name string

	// Measured is a note to accompany measurements. It describes how the servers are configured
	// with Config.Defaults and how the scenarios differ.
	Measured string

	// Version returns the server's name and version, such as "etcd 3.6.5", or an error if the
	// server cannot run on this machine.
	Version func() (string, error)

	// Run runs a server until it fails or ctx is done. It calls report to announce that the server
	// is ready and, if the system elects a leader, whether the server is that leader.
	Run func(ctx context.Context, c Config, report func(Event)) error

	// Time reads the wall clock of a running server. It always fails for etcd, whose clock the
	// harness cannot change.
	Time func(ctx context.Context, c Config) (time.Time, error)
}

// A Config specifies where and how a server runs.
type Config struct {
	Dir    string   // existing data folder, accessible to the postgres user
	Client string   // host:port for clients
	Peers  []string // host:port of each cluster member, for server-to-server traffic
	Index  int      // this server's index in Peers

	// Advertise optionally lists a relay address for each entry in Peers. etcd members connect to
	// each other through these relays.
	Advertise []string

	// Defaults keeps the system's default timeouts and fsync behavior, for measurements. Scenarios
	// do not use it, because they need shorter leases than the defaults allow and never cut a
	// server's power. The field has no effect on PostgreSQL.
	Defaults bool
}

// An Event reports a server's state. It has a single key: "ready" once the server is serving
// clients, or "leader".
type Event map[string]bool

// All returns every supported system.
func All() []Kind { return []Kind{etcd, postgreSQL, zooKeeper} }

// ByName returns the system with the given name.
func ByName(name string) (Kind, error) {
	for _, kind := range All() {
		if kind.Name == name {
			return kind, nil
		}
	}
	return Kind{}, fmt.Errorf("unknown server %q", name)
}

// reportLeader calls report with the server's leadership status, once immediately and again on
// every change. It returns when the server exits or ctx is done.
func reportLeader(ctx context.Context, ended <-chan struct{}, leads func() bool, report func(Event)) {
	// Poll sparingly, because on a small machine the clients need the CPU time.
	tick := time.NewTicker(100 * time.Millisecond)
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
