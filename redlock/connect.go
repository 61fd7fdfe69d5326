package redlock

import (
	"context"
	"errors"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

// minDialTimeout is for URLs without dial_timeout.
const minDialTimeout = time.Second

// Connect returns a client for the masters at the given URLs, see [ParseURL]. It calls [Client.Start] and returns its error, or one that
// matches ErrInvalid. It succeeds if a quorum of the masters is fit and available, or if restarted masters do not count yet
// ([WithRejoinDelay]). Errors do not contain URLs, because these may contain passwords. [Client.Close] closes the connections.
//
// The time to connect to a master, with the look-up of its name, is the dial_timeout of its URL. The default is the master timeout, and at
// least 1 s.
func Connect(ctx context.Context, urls []string, opts ...Option) (*Client, error) {
	if ctx == nil {
		return nil, invalid("the context is nil")
	}
	dialTimeout := minDialTimeout
	if s, err := defaults().apply(opts, true, len(urls)); err == nil { // New returns the error
		dialTimeout = max(dialTimeout, s.masterTimeout)
	}
	var masters []redis.UniversalClient
	for i, url := range urls {
		o, err := parseURL(url, dialTimeout)
		if err != nil {
			closeAll(masters)
			return nil, invalid("URL %d of %d %v", i+1, len(urls), err)
		}
		masters = append(masters, redis.NewClient(o))
	}
	c, err := New(masters, opts...)
	if err != nil {
		closeAll(masters)
		return nil, err
	}
	c.connections = masters
	if err := c.Start(ctx); err != nil && !onlyRejoining(err) {
		c.Close()
		return nil, err
	}
	return c, nil
}

// ParseURL returns the options of a go-redis client for the master at a redis://, rediss:// or unix:// URL. It parses the URL like
// [redis.ParseURL]. Then it sets the options that a lock needs: go-redis must dial only once, must not repeat commands, and must keep the
// deadlines of contexts. The dial timeout is 1 s, unless the URL has dial_timeout.
//
// [Connect] uses ParseURL. Call it yourself, and then [New], to change the options, for example the TLS configuration. Errors match
// ErrInvalid. They name the cause, but do not quote the URL, because any part of it may belong to a password.
func ParseURL(url string) (*redis.Options, error) {
	o, err := parseURL(url, minDialTimeout)
	if err != nil {
		return nil, invalid("the URL %v", err)
	}
	return o, nil
}

// forLocking changes the defaults of go-redis, which suit a cache better than a lock. It keeps the dial timeout and the pool size of the
// URL.
func forLocking(o *redis.Options, dialTimeout time.Duration) *redis.Options {
	o.MaxRetries = -1 // the lock client decides what to send again
	o.DialerRetries = 1
	o.ContextTimeoutEnabled = true
	o.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
	o.DisableIdentity = true // saves a round trip for each connection
	if o.DialTimeout == 0 {
		o.DialTimeout = dialTimeout
	}
	if o.PoolSize == 0 {
		// The client needs only one connection. But after PoolSize failures to connect, go-redis waits up to a second before it
		// tries again, even if the master is back.
		o.PoolSize, o.PipelinePoolSize = 1000, -1
	}
	return o
}

func closeAll(clients []redis.UniversalClient) error {
	var err error
	for _, c := range clients {
		if e := c.Close(); e != nil && !errors.Is(e, redis.ErrClosed) {
			err = errors.Join(err, e)
		}
	}
	return err
}
