package redlock_test

import (
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/redlock"
)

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
			if !strings.Contains(err.Error(), cause) {
				t.Errorf("%q: %v does not say %q", url, err, cause)
			}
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
		if o.Addr != want {
			t.Errorf("%q has the address %q", url, o.Addr)
		}
	}
}
