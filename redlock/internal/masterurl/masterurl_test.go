package masterurl_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock/internal/masterurl"
)

func TestParseNamesTheCauseButNotThePassword(t *testing.T) {
	urlsByMessage := map[string][]string{
		"does not begin with": {"", "h:1", "10.0.0.1:1", "reds://:s3cr3t@h", "redis:/h:1", "redis//h:1"},
		"from 1 to 65535": {
			"redis://h:65536", "redis://h:0", "redis://h:-1", "redis://user:s3cr3t",
			"rediss://:s3cr3t@[::1]:1471100/2",
		},
		"invalid host": {
			"redis://[::1", "redis://a:b:1", "redis://a,b", "redis://${HOST}:1", "redis://<host>:1",
		},
		"write localhost": {
			"redis://", "redis://:1", "redis:///2", "redis://user:s3cr3t@", "redis://:s3cr3t@:1", "rediss://:1",
			"valkey://", "redis://?db=1", "redis://:1?addr=:2", "redis://?master_name=m&addr=h:1",
			"redis://h?master_name=m&addr=:1", "redis://h?master_name=m&addr=", "redis://h?master_name=m&addr=%3A1",
			"redis://h?master_name=m&addr=:",
		},
		"a space": {"redis://h:1 first", "redis://h:1\n", "redis://h:1,"},
		"must be percent-encoded": {
			"redis://:s3cr3t/x@h:1", "redis://:14711#@h", "redis://:s3cr3t%@h", "redis://:s3cr3t x@h",
		},
		"database number":             {"redis://h/s3cr3t", "redis://h/1/2"},
		"socket path":                 {"unix://run/redis.sock", "unix://"},
		"unknown name in parameter 2": {"redis://h?db=1&s3cr3t=1", "unix:///s?db=1&=1"},
		"the parameter pool_size": {
			"redis://h?pool_size=s3cr3t", "redis://h?pool_size=-1", "redis://h?pool_size=99999999999",
		},
		"needs rediss://":    {"redis://h?skip_verify=true"},
		"not separated by &": {"redis://h?db=1;protocol=2"},
	}
	for wantMessage, urls := range urlsByMessage {
		for _, url := range urls {
			t.Run(url, func(t *testing.T) {
				_, _, err := masterurl.Parse(url)

				require.ErrorContains(t, err, wantMessage)
				assert.NotRegexp(t, "s3cr3t|14711", err.Error())
			})
		}
	}
}

func TestParseAcceptsEveryFormOfAnAddress(t *testing.T) {
	addrsByURL := map[string]string{
		"redis://h":             "h:6379",
		"REDIS://h:65535/":      "h:65535",
		"redis://u:a@b@[::1]/2": "[::1]:6379",
		"rediss://my_host?skip_verify=true&dial_timeout=1s&": "my_host:6379",
		"unix:/a b?db=1": "/a b",
	}
	for url, want := range addrsByURL {
		t.Run(url, func(t *testing.T) {
			o, _, err := masterurl.Parse(url)

			require.NoError(t, err)
			assert.Equal(t, want, o.Addr)
		})
	}
}

func TestParseTreatsValkeySchemesLikeRedis(t *testing.T) {
	for scheme, wantTLS := range map[string]bool{"valkey": false, "valkeys": true, "VALKEYS": true} {
		for _, rest := range []string{"://:pw@h:1/2", "://h:1/2?master_name=m&password=pw"} {
			o, _, err := masterurl.Parse(scheme + rest)

			require.NoError(t, err)
			assert.Equal(t, wantTLS, o.TLSConfig != nil, scheme+rest)
			assert.Equal(t, "pw", o.Password, scheme+rest)
		}
	}
}

// The test creates no client, because go-redis really allocates a huge pool.
func TestParseRefusesOnlySizesThatWouldPanic(t *testing.T) {
	const huge = "=9223372036854775807"
	refuses := func(query string) bool {
		_, _, err := masterurl.Parse("redis://h?" + query)
		return err != nil
	}

	for _, name := range []string{"min_idle_conns", "max_idle_conns", "max_active_conns"} {
		assert.True(t, refuses(name+"=-3000000000"), name)
		assert.True(t, refuses(name+huge), name)
		assert.False(t, refuses(name+"=-1"), name)
	}
	for _, name := range []string{"read_buffer_size", "write_buffer_size"} {
		assert.True(t, refuses(name+huge), name)
		assert.False(t, refuses("pool_size=5&pipeline_"+name+huge), "%s: locking does not use that buffer", name)
	}
	for _, name := range []string{"pool_size", "min_idle_conns"} {
		assert.True(t, refuses(name+huge), name)
		assert.True(t, refuses("pool_size=5&pipeline_"+name+huge), name)
		assert.False(t, refuses("pool_size=5&pipeline_"+name+"=-3000000000"), name)
		assert.False(t, refuses("pipeline_"+name+huge),
			"pipeline_%s must be accepted, because go-redis creates a pipeline pool only if pool_size is set", name)
	}
}
