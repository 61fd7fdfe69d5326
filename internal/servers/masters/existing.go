package masters

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/url"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/dial"
	"github.com/quorumlock/quorumlock/internal/servers/masters/filter"
	"github.com/quorumlock/quorumlock/redlock"
)

// existing is the Kind for externally managed masters. Both their Addr and their Client go through
// a [filter.Filter], so callers can access only the run's own keys.
type existing struct {
	urls []string
	lock string // lock name; part of every key the run uses
}

// Existing returns a Kind for the externally managed masters at urls, which have the form
// redis://user:password@host:port/database. The first URL is master A. Passwords never appear in
// errors.
func Existing(urls []string) Kind {
	// A random lock name avoids collisions with other runs and other users.
	return existing{urls, fmt.Sprintf("%s-%016x", defaultLock, rand.Uint64())}
}

// maxExisting duplicates chaos.MaxMasters. If this package imported chaos, testing package fence
// would recompile it and every package that depends on it.
const maxExisting = 7

func (e existing) String() string { return "existing" }

// Available connects to the masters and returns an error if the redlock client refuses to use them.
// It leaves no keys behind.
func (e existing) Available(ctx context.Context) (string, error) {
	if len(e.urls) > maxExisting {
		return "", fmt.Errorf("%d masters were given, but the harness supports 1 to %d", len(e.urls), maxExisting)
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	var clients []redis.UniversalClient
	for i := range e.urls {
		m, err := e.connect(ctx, Name(i))
		if err != nil {
			return "", err
		}
		defer m.Close()
		clients = append(clients, m.client)
	}
	locks, err := redlock.New(clients)
	if err != nil {
		return "", err
	}
	defer locks.Close()
	if _, err := locks.Check(ctx); err != nil {
		return "", err
	}
	if len(e.urls) == 1 {
		return "1 existing master: the harness injects no faults into it", nil
	}
	return fmt.Sprintf("%d existing masters: the harness injects no faults into them", len(e.urls)), nil
}

func (e existing) Prepare(context.Context, string, Persistence) (StartFunc, error) {
	return e.connect, nil
}

// connect starts a filter in front of the named master and connects through it.
func (e existing) connect(ctx context.Context, name string) (*Master, error) {
	i := int(name[0] - 'A')
	if i >= len(e.urls) {
		return nil, fmt.Errorf("only %d masters were given", len(e.urls))
	}
	u, err := url.Parse(dial.WithRedisScheme(e.urls[i]))
	if err != nil {
		return nil, errors.New("a master's URL is invalid")
	}
	if u.Scheme != "redis" {
		return nil, Unsupported("master %s: the harness can only relay redis://", name)
	}
	if u.Query().Has("master_name") {
		return nil, Unsupported("master %s: the harness cannot relay a Sentinel group; give its master's address", name)
	}
	options, err := clientOptions(e.urls[i])
	if err != nil {
		return nil, fmt.Errorf("master %s: %w", name, err)
	}
	f, err := filter.Open(ctx, filter.Config{Addr: options.Addr, Database: options.DB, Lock: e.lock})
	if err != nil {
		return nil, fmt.Errorf("master %s: %w", name, err)
	}
	u.Host = f.Addr()
	// Dial the filter, but leave the master's real address in the options for error messages.
	options.Dialer = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, f.Addr())
	}
	client := redis.NewClient(options)
	if err := client.Ping(ctx).Err(); err != nil {
		return nil, errors.Join(fmt.Errorf("master %s: %w", name, err), client.Close(), f.Close())
	}
	return &Master{
		name:     name,
		url:      *u,
		client:   client,
		backend:  externalBackend{client: client, filter: f},
		external: true,
		up:       true,
	}, nil
}

// externalBackend is the Backend of an externally managed master. The embedded Backend is nil,
// since Master calls only Reset, Close and Log.
type externalBackend struct {
	Backend
	client *redis.Client
	filter *filter.Filter
}

func (b externalBackend) Log() string { return "" }

func (b externalBackend) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), resetTimeout)
	defer cancel()
	return errors.Join(b.Reset(ctx), b.filter.Close())
}

func (b externalBackend) Reset(ctx context.Context) error {
	if err := b.filter.DeleteKeys(ctx, b.client); err != nil {
		return fmt.Errorf("delete the harness's keys: %w", err)
	}
	return nil
}
