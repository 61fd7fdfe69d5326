package redlock_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/testnet"
	"github.com/quorumlock/quorumlock/redlock"
)

// secrets are parts of each password in these tests. One has only digits, since a port or the number of a database cannot have others.
var secrets = []string{"s3cr3t", "4711"}

// mustHide checks that no error of a tree contains a secret.
func mustHide(t *testing.T, err error) {
	t.Helper()
	for _, secret := range secrets {
		if text := fmt.Sprintf("%v %+v %q", err, err, err); strings.Contains(text, secret) {
			t.Errorf("a part of the password is in %s", text)
		}
	}
	switch wrapping := err.(type) {
	case interface{ Unwrap() error }:
		if inner := wrapping.Unwrap(); inner != nil {
			mustHide(t, inner)
		}
	case interface{ Unwrap() []error }:
		for _, inner := range wrapping.Unwrap() {
			mustHide(t, inner)
		}
	}
}

func TestConnectRefusesURLsThatMayShowAPassword(t *testing.T) {
	for _, url := range []string{
		"redis://:4711#s3cr3t@127.0.0.1", "redis://:4711/s3cr3t@127.0.0.1", "redis://:4711?s3cr3t@127.0.0.1",
		"redis://:4711/1?client_name=s3cr3t@127.0.0.1", "redis://user:4711?client_name=s3cr3t@127.0.0.1:1", "redis://s3cr3t/4711@127.0.0.1",
		"redis://s3cr3t#4711@127.0.0.1", "redis://127.0.0.1:1#s3cr3t", "rediss://:4711#s3cr3t@127.0.0.1",
		"redis://user:s3cr3t@127.0.0.1:notaport", "redis://user:s3cr3t@[::1", "redis://user:s3cr3t%zz@127.0.0.1:1",
		"redis://user:s3cr3t@127.0.0.1:1/notadb", "redis://user:s3cr3t@127.0.0.1:1/4711/1", "redis://127.0.0.1:1/s3cr3t",
		"redis://127.0.0.1:1?dial_timeout=s3cr3t", "redis://127.0.0.1:1?s3cr3t=1", "redis://127.0.0.1:1?password=s3cr3t",
		"redis://127.0.0.1:1?db=s3cr3t", "redis://127.0.0.1:1?protocol=s3cr3t", "redis://127.0.0.1:1?dial_timeout=%s3cr3t",
		"redis://user:s3cr3t:4711", "redis://user:s3cr3t%40127.0.0.1:4711", "redis://user:s3cr3t",
		"redis://127.0.0.1:1,redis://:4711@s3cr3t@127.0.0.1:2",
		"http://user:s3cr3t@127.0.0.1:1", "user:s3cr3t@127.0.0.1:1", "://user:s3cr3t@127.0.0.1:1", "s3cr3t", "", "redis:user:s3cr3t@h",
		"redis://user:s3cr3t\x00@127.0.0.1:1", "redis://user:s3cr3t@ 127.0.0.1",
		"unix://user:4711/s3cr3t@/path", "unix://4711/s3cr3t@/path", "unix://s3cr3t", "unix:///path#s3cr3t", "unix:///path?s3cr3t=1",
		"unix:///path?db=s3cr3t", "unix:///s3cr3t@/path", "unix:s3cr3t",
	} {
		t.Run(url, func(t *testing.T) {
			_, err := redlock.ParseURL(url)
			mustBeOnly(t, err, redlock.ErrInvalid)
			mustHide(t, err)
			for _, urls := range [][]string{{url}, {"redis://127.0.0.1:1", url, "redis://127.0.0.1:1"}} {
				_, err := redlock.Connect(bounded(t), urls)
				mustBeOnly(t, err, redlock.ErrInvalid)
				mustHide(t, err)
			}
		})
	}
}

func TestConnectHidesPasswordsWithSpecialCharacters(t *testing.T) {
	c, unused := startMasters(t, 1), testnet.UnusedAddr(t)
	for _, special := range []string{
		"", "#", "/", "?", "@", "%", "%zz", ":", "[", "]", " ", "\x00", "\n", `"`, ",", ";", "&", "=", "+", "\\", "é", "//", "?db=1#",
	} {
		for _, password := range []string{"4711" + special + "s3cr3t", "s3cr3t" + special + "4711", special + "s3cr3t", "4711" + special} {
			for _, form := range []string{
				"redis://user:%s@" + unused, "redis://:%s@" + unused + "/15?dial_timeout=1s", "rediss://user:%s@" + unused,
				"unix://user:%s@/no/such/socket", "redis://user:%s@" + c.masters[0].Addr(),
			} {
				url := fmt.Sprintf(form, password)
				client, err := redlock.Connect(bounded(t), []string{url})
				if err == nil {
					client.Close()
					t.Errorf("%q: connected", url)
					continue
				}
				mustHide(t, err)
			}
		}
	}
}

func TestErrorsAndLogsHideThePassword(t *testing.T) {
	other := miniredis.RunT(t)
	other.RequireUserAuth("app", "another")
	for what, addr := range map[string]string{
		"a wrong password":      other.Addr(),
		"no server":             testnet.UnusedAddr(t),
		"an unknown host":       "host.invalid:6379",
		"the master repeats it": testnet.Serve(t, testnet.RepeatCommands),
	} {
		t.Run(what, func(t *testing.T) {
			options, err := redis.ParseURL("redis://app:s3cr3t@" + addr)
			must(t, err)
			options.DialerRetries, options.DialTimeout = 1, time.Second
			var j journal
			client := newClient(t, []redis.UniversalClient{open(t, *options)}, redlock.WithTrace(redlock.LogTrace(j.logger(slog.LevelDebug))))
			_, err = client.TryAcquire(bounded(t), "lock")
			mustBeOnly(t, err, redlock.ErrNoQuorum)
			mustHide(t, err)
			health, err := client.Check(bounded(t))
			mustBeOnly(t, err, redlock.ErrNoQuorum)
			mustHide(t, err)
			must(t, client.Close())
			if text := fmt.Sprint(j.next(), health); strings.Contains(text, "s3cr3t") || strings.Contains(text, "app:") {
				t.Error(text)
			}
		})
	}
}

func TestLogTraceHidesPasswordsInErrors(t *testing.T) {
	var j journal
	trace := redlock.LogTrace(j.logger(slog.LevelDebug))
	for _, text := range []string{
		"dial redis://app:s3cr3t4711@host:1: refused", "rediss://:s3cr3t4711@host", "x redis://app:4711@s3cr3t4711@host/0 y",
		"ERR Unknown command 'AUTH', With Args Beginning With: 'app' 's3cr3t'\n's3cr3t'",
	} {
		err := fmt.Errorf("%s", text)
		trace.ExtendFailed("lock", err)
		trace.NodeAnswered(redlock.Op(0), "lock", 0, 0, err)
		trace.Refused("lock", err)
		trace.Released("lock", 0, err)
		trace.Lost("lock", err)
	}
	if got := strings.Join(j.next(), "\n"); strings.Contains(got, "s3cr3t") || strings.Contains(got, "4711") || !strings.Contains(got, "host") {
		t.Errorf("logged %s", got)
	}
}

func TestParseURLNamesTheCause(t *testing.T) {
	for cause, urls := range map[string][]string{
		"does not begin with":         {"", "h:1", "10.0.0.1:1", "reds://:s3cr3t@h", "redis:/h:1", "redis//h:1"},
		"from 1 to 65535":             {"redis://h:65536", "redis://h:0", "redis://h:-1", "redis://user:s3cr3t", "rediss://:s3cr3t@[::1]:471100/2"},
		"invalid host":                {"redis://[::1", "redis://a:b:1", "redis://a,b", "redis://${HOST}:1", "redis://<host>:1"},
		"a space":                     {"redis://h:1 first", "redis://h:1\n", "redis://h:1,"},
		"must be percent-encoded":     {"redis://:s3cr3t/x@h:1", "redis://:4711#@h", "redis://:s3cr3t%@h", "redis://:s3cr3t x@h"},
		"number of a database":        {"redis://h/s3cr3t", "redis://h/1/2"},
		"path of a socket":            {"unix://run/redis.sock", "unix://"},
		"unknown name in parameter 2": {"redis://h?db=1&s3cr3t=1", "unix:///s?db=1&=1"},
		"the parameter pool_size":     {"redis://h?pool_size=s3cr3t", "redis://h?pool_size=-1", "redis://h?pool_size=99999999999"},
		"needs rediss://":             {"redis://h?skip_verify=true"},
		"not separated by &":          {"redis://h?db=1;protocol=2"},
	} {
		for _, url := range urls {
			_, err := redlock.ParseURL(url)
			mustBeOnly(t, err, redlock.ErrInvalid)
			mustHide(t, err)
			mustMention(t, err, cause)
		}
	}
}

func TestParseURLAcceptsEveryFormOfAnAddress(t *testing.T) {
	for url, want := range map[string]string{
		"redis://h": "h:6379", "REDIS://h:65535/": "h:65535", "redis://:1": "localhost:1", "redis://u:a@b@[::1]/2": "[::1]:6379",
		"rediss://my_host?skip_verify=true&dial_timeout=1s&": "my_host:6379", "unix:/a b?db=1": "/a b",
	} {
		o, err := redlock.ParseURL(url)
		must(t, err)
		mustEqual(t, "address", o.Addr, want)
	}
}
