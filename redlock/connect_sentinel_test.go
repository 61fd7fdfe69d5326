package redlock_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
)

// In a Sentinel URL, the credentials before the @ are the Sentinels', and those in the parameters
// are the master's. Both URLs describe the same group, so they must yield the same name.
func TestParseURLGivesASentinelGroupOneNameAndItsMastersCredentials(t *testing.T) {
	urls := map[string]string{
		"separate Sentinel credentials": "redis://watcher:other@a:1/2?master_name=main&addr=b:1" +
			"&username=app&password=s%26cret",
		"reordered and repeated Sentinels": "rediss://b:1?password=s%26cret&username=app&addr=A:1&addr=b:1&db=2" +
			"&master_name=main&replica_only=false&skip_verify=true",
	}
	for name, url := range urls {
		t.Run(name, func(t *testing.T) {
			o, err := redlock.ParseURL(url)

			require.NoError(t, err)
			assert.Equal(t, "main (Sentinel a:1)", o.Addr)
			assert.Equal(t, "app", o.Username)
			assert.Equal(t, "s&cret", o.Password)
			assert.Equal(t, 2, o.DB)
		})
	}
}

func TestParseURLRefusesAWrongSentinelURLWithoutQuotingIt(t *testing.T) {
	messageByParameters := map[string]string{
		"master_name=m&replica_only=true":              "to replicas",
		"master_name=m&route_randomly=true":            "to replicas",
		"master_name=m&route_by_latency=true":          "to replicas",
		"master_name=m&use_disconnected_replicas=true": "to replicas",
		"master_name=m&replica_only=s3cr3t":            "invalid value",
		"master_name=":                                 "parameter master_name",
		"master_name=m?password=s3cr3t":                "parameter master_name",
		"master_name=m&addr=b:1?password=s3cr3t":       "parameter addr",
		"master_name=m&addr=b:1,c:1":                   "parameter addr",
		"master_name=m&password=a&s3cr3t":              "unknown name in parameter 3",
		"master_name=m&password=a@s3cr3t":              "percent-encoded",
		"password=s3cr3t":                              "needs master_name",
	}
	for parameters, want := range messageByParameters {
		t.Run(parameters, func(t *testing.T) {
			_, err := redlock.ParseURL("redis://a:1?" + parameters)

			require.ErrorIs(t, err, redlock.ErrInvalid)
			require.ErrorContains(t, err, want)
			assert.NotContains(t, err.Error(), "s3cr3t")
		})
	}
}

func TestParseURLSuggestsItsOwnSyntaxForForeignSentinelURLs(t *testing.T) {
	urls := []string{
		"redis+sentinel://:s3cr3t@a:1,b:1/main/0",
		"rediss+sentinel://u:s3cr3t@a/main",
		"redis-sentinel://s3cr3t@a:1,b:1/0#main",
		"sentinel://:s3cr3t@a:1/0;sentinel://:s3cr3t@b:1/0",
		"Redis+Sentinel://u:s3cr3t",
		"redis://:s3cr3t@a:1?sentinelMasterId=main",
	}
	for _, url := range urls {
		t.Run(url, func(t *testing.T) {
			_, err := redlock.ParseURL(url)

			require.ErrorIs(t, err, redlock.ErrInvalid)
			require.ErrorContains(t, err, "redis://HOST1:26379/DB?master_name=NAME&addr=HOST2:26379")
			assert.NotContains(t, err.Error(), "s3cr3t")
		})
	}
}

// The word "sentinel" in a user, password, host or parameter must not be mistaken for the syntax of
// another library.
func TestParseURLAcceptsTheWordSentinelInItsOwnForm(t *testing.T) {
	const url = "redis://sentinel:a&sentinel=b@sentinel:1?master_name=sentinel&sentinel_auth_empty_password=false"

	_, err := redlock.ParseURL(url)

	require.NoError(t, err)
}
