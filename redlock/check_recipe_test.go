package redlock_test

import (
	"context"
	"errors"
	"log"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testnet"
	"github.com/quorumlock/quorumlock/redlock"
)

// runService is the recipe for starting during an outage. go test ./docs compares it with the manual.
func runService(ctx context.Context, urls []string, serve func(context.Context, *redlock.Client) error, opts ...redlock.Option) error {
	var masters []redis.UniversalClient
	for _, url := range urls {
		options, err := redlock.ParseURL(url)
		if err != nil {
			return err
		}
		master := redis.NewClient(options)
		defer master.Close()
		masters = append(masters, master)
	}
	locks, err := redlock.New(masters, opts...)
	if err != nil {
		return err
	}
	defer locks.Close()

	if err := locks.Start(ctx); err != nil {
		outage := errors.Is(err, redlock.ErrNoQuorum) && !redis.IsAuthError(err)
		if !outage {
			return err
		}
		log.Printf("starting without a quorum of masters: %v", err)
	}
	return serve(ctx, locks) // runs until shutdown
}

// ErrNoQuorum alone would also start a service with a wrong password, which can never acquire a lock.
func TestDocumentedStartContinuesDuringAnOutageButNotWithAWrongPassword(t *testing.T) {
	tests := map[string]struct {
		credentials   string
		down          int
		wantContinues bool
	}{
		"a majority is down":                   {credentials: ":secret@", down: 2, wantContinues: true},
		"all are down":                         {credentials: ":secret@", down: 3, wantContinues: true},
		"no password":                          {},
		"wrong password":                       {credentials: ":mistyped@"},
		"wrong user":                           {credentials: "mistyped:secret@"},
		"wrong password with a majority down":  {credentials: ":mistyped@", down: 2},
		"no master is up to refuse a password": {credentials: ":mistyped@", down: 3, wantContinues: true},
	}
	c := startMasters(t, 3)
	masterstest.RequireLogin(t, c.masters, "default", "secret")
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			var urls []string
			for master, addr := range c.addrs() {
				if master < test.down {
					addr = testnet.UnusedAddr(t)
				}
				urls = append(urls, "redis://"+test.credentials+addr+"?dial_timeout=1m")
			}
			continued := false

			err := runService(bounded(t), urls, func(context.Context, *redlock.Client) error {
				continued = true
				return nil
			}, withDefaults()...)

			assert.Equal(t, test.wantContinues, continued, "error: %v", err)
			if !test.wantContinues {
				assert.ErrorIs(t, err, redlock.ErrNoQuorum)
			}
		})
	}
}

func TestDocumentedStartAcquiresALockOnceTheOutageIsOver(t *testing.T) {
	c := startMasters(t, 3)
	c.kill(0, 1)

	err := runService(bounded(t), c.urls(""), func(ctx context.Context, locks *redlock.Client) error {
		mustFailToAcquire(t, locks, "during", redlock.ErrNoQuorum)
		c.restart(0, 1)
		return locks.Do(ctx, "after", doNothing)
	}, withDefaults()...)

	assert.NoError(t, err)
}
