// Package locks adapts locks from other libraries and systems to a common interface. It is an
// implementation detail of the chaos harness. Each lock lives in its own file and uses its library
// the way the library's documentation recommends.
//
// To add a lock, implement [Lock] in a new file and add it to [All].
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

// A Lock is one client's handle on a lock. It can be acquired again after it is released or lost.
type Lock interface {
	// Acquire makes a single attempt to acquire the lock. It returns the fencing token, or 0 if the
	// lock does not issue tokens. The error matches ErrHeld if another client holds the lock.
	Acquire(ctx context.Context) (token int64, err error)

	// Remaining returns how much longer the lock is valid according to the library: 0 or less if it
	// is lost, or NoEnd if it has no lease. If the library renews the lease automatically and hides
	// its renewals, Remaining returns the full lease until the lock is lost.
	Remaining(ctx context.Context) (time.Duration, error)

	// Extend renews the lease. It does nothing if the lock needs no explicit renewal.
	Extend(ctx context.Context) error

	// Release releases the lock.
	Release(ctx context.Context) error
}

// NoEnd is the remaining time of a lock without a lease.
const NoEnd time.Duration = math.MaxInt64

// selfRenewing provides a no-op Extend for locks whose library renews the lease automatically, and
// for locks without a lease.
type selfRenewing struct{}

func (selfRenewing) Extend(context.Context) error { return nil }

// Errors returned by the methods of [Lock].
var (
	ErrHeld = errors.New("another client has the lock")
	ErrLost = errors.New("the lock is lost")
)

// A Config specifies the lock that a client opens.
type Config struct {
	Name    string
	TTL     time.Duration // lease duration
	Servers []string      // Redis master URLs, or host:port for other systems
}

// A Kind describes a lock implementation that the harness can test.
type Kind struct {
	Name        string `json:"name"`
	About       string `json:"about"`
	Servers     string `json:"servers"` // type of server required
	Count       int    `json:"count"`   // number of servers
	MinTTL      int64  `json:"min_ttl_ms"`
	Token       bool   `json:"token"`       // whether the lock issues fencing tokens
	Version     string `json:"version"`     // server name and version; "" for Redis
	Measured    string `json:"measured"`    // server setup used for measurements; "" for Redis
	Unavailable string `json:"unavailable"` // why the servers cannot run on this machine

	open func(context.Context, Config) (Lock, error)
}

// Library returns path followed by the version of its module that is linked into this program. The
// path names either a module, with or without its major version suffix, or a package within one. If
// the build information lists no such module, Library returns path alone.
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

// All returns every supported lock.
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

// ByName returns the lock with the given name.
func ByName(name string) (Kind, error) {
	for _, kind := range All() {
		if kind.Name == name {
			return kind, nil
		}
	}
	return Kind{}, fmt.Errorf("unknown lock %q (see peers list)", name)
}
