// Package locks is plumbing of the chaos harness: it has the locks of other libraries and systems.
// Each lock has a file of its own, which uses its library as the library's documentation
// recommends.
//
// To add a lock, implement Lock in a new file, and add the lock to All.
package locks

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime/debug"
	"strings"
	"time"
)

// A Lock is one client of a lock. After a release or a loss, the client can acquire the lock again.
type Lock interface {
	// Acquire makes one attempt. It returns the fencing token, or 0 if the lock has none. The error matches ErrHeld if another client
	// has the lock.
	Acquire(ctx context.Context) (token int64, err error)

	// Remaining returns how long the lock is valid, as the library tells its user: 0 if it is lost, and NoEnd if it has no lease. Some
	// libraries renew the lease and report only its loss. Before a loss, Remaining then returns a whole lease.
	Remaining(ctx context.Context) (time.Duration, error)

	Extend(ctx context.Context) error

	Release(ctx context.Context) error
}

// NoEnd is the remaining time of a lock without a lease.
const NoEnd time.Duration = math.MaxInt64

// selfRenewing is part of a lock whose library renews the lease.
type selfRenewing struct{}

func (selfRenewing) Extend(context.Context) error { return nil }

var (
	ErrHeld = errors.New("another client has the lock")
	ErrLost = errors.New("the lock is lost")
)

// Config says which lock a client wants.
type Config struct {
	Name    string
	TTL     time.Duration // of the lease
	Servers []string      // URLs of Redis masters, or host:port of other servers
}

// A Kind is a lock that the harness can test.
type Kind struct {
	Name        string `json:"name"`
	About       string `json:"about"`
	Servers     string `json:"servers"` // the system that it needs
	Count       int    `json:"count"`   // of servers
	MinTTL      int64  `json:"min_ttl_ms"`
	Token       bool   `json:"token"`       // whether it has fencing tokens
	Version     string `json:"version"`     // of its servers, with their name; "" if they are Redis
	Measured    string `json:"measured"`    // how its servers run for measurements; "" if they are Redis
	Unavailable string `json:"unavailable"` // why this machine cannot run its servers

	open func(context.Context, Config) (Lock, error)
}

// Library returns the path of a Go module, or of a package in it, and the version of the module in this program. The path of a module may
// lack the major version.
func Library(path string) string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, module := range info.Deps {
			if strings.HasPrefix(path+"/", module.Path+"/") || strings.HasPrefix(module.Path, path+"/v") {
				return path + " " + module.Version
			}
		}
	}
	return path
}

// All returns all locks.
func All() []Kind {
	return []Kind{
		redsyncKind,
		redislockKind,
		rueidislockKind,
		redissonKind,
		etcdKind,
		zooKeeperKind,
		postgresRowKind,
		postgresAdvisoryKind,
	}
}

// ByName returns a lock.
func ByName(name string) (Kind, error) {
	for _, kind := range All() {
		if kind.Name == name {
			return kind, nil
		}
	}
	return Kind{}, fmt.Errorf("no lock has the name %q (see peers list)", name)
}
