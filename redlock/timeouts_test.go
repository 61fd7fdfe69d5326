package redlock_test

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
)

// checkWith runs Check and Start in virtual time, each on a new client.
func checkWith(t *testing.T, o redis.Options, opts []redlock.Option, verify func(t *testing.T, took time.Duration, err error)) {
	for _, call := range []func(*redlock.Client, context.Context) error{
		(*redlock.Client).Start,
		func(c *redlock.Client, ctx context.Context) error { return second(c.Check(ctx)) },
	} {
		synctest.Test(t, func(t *testing.T) {
			client, err := redlock.New(list(open(t, o)), append(opts, redlock.WithTTL(long), redlock.WithClock(clock.Runtime()))...)
			must(t, err)
			defer time.Sleep(long) // until the slowest connection has ended
			defer client.Close()
			began := time.Now()
			err = call(client, t.Context())
			verify(t, time.Since(began), err)
		})
	}
}

func TestCheckWaitsTwoMasterTimeoutsForAnAnswer(t *testing.T) {
	parsed, err := redlock.ParseURL("redis://127.0.0.1:1")
	must(t, err)
	plain := redis.Options{Addr: parsed.Addr, ReadTimeout: long, MaintNotificationsConfig: parsed.MaintNotificationsConfig}
	for _, o := range []redis.Options{*parsed, plain} {
		o.Dialer = func(context.Context, string, string) (net.Conn, error) {
			conn, silent := net.Pipe()
			go io.Copy(io.Discard, silent)
			return conn, nil
		}
		for want, opts := range map[time.Duration][]redlock.Option{
			200 * time.Millisecond: {redlock.WithMasterTimeout(100 * time.Millisecond)},
			20 * time.Second:       {redlock.WithMasterTimeout(10 * time.Second)},
			2 * time.Second:        nil,
		} {
			checkWith(t, o, opts, func(t *testing.T, took time.Duration, err error) {
				mustFind(t, err, redlock.ErrNoQuorum, redlock.FindingNoAnswer)
				mustEqual(t, "the wait", took, want)
			})
		}
	}
}

func TestCheckWaitsForAConnectionAsLongAsTheUserAllows(t *testing.T) {
	url := startMasters(t, 1).urls("")[0]
	for _, test := range []struct {
		parameters   string
		lookUp, trip time.Duration
		opts         []redlock.Option
	}{
		{"?dial_timeout=5s", 4500 * time.Millisecond, 0, nil},
		{"?dial_timeout=1m", 30 * time.Second, 0, []redlock.Option{redlock.WithMasterTimeout(10 * time.Millisecond)}},
		{"", 900 * time.Millisecond, 90 * time.Millisecond, []redlock.Option{redlock.WithMasterTimeout(100 * time.Millisecond)}},
		{"/3", 0, 9 * time.Second, []redlock.Option{redlock.WithMasterTimeout(10 * time.Second)}},
	} {
		o, err := redlock.ParseURL(url + test.parameters)
		must(t, err)
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if err := clock.Runtime().Sleep(ctx, test.lookUp); err != nil {
				return nil, err
			}
			conn, err := net.Dial(network, addr)
			return &distantConn{Conn: conn, trip: test.trip}, err
		}
		checkWith(t, *o, test.opts, func(t *testing.T, _ time.Duration, err error) { must(t, err) })
	}
}

func TestConnectDialsForAsLongAsTheMasterTimeout(t *testing.T) {
	url := startMasters(t, 1).urls("")[0]
	for parameters, want := range map[string]time.Duration{"": long / 2, "?dial_timeout=1m": time.Minute} {
		client, err := connect(t, []string{url + parameters}, withDefaults()...)
		must(t, err)
		closeAtEnd(t, client)
		mustEqual(t, "the dial timeout", client.DialTimeout(), want)
	}
}
