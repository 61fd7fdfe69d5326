package redlock_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
)

func TestParseURLGivesASentinelGroupOneNameAndItsMastersCredentials(t *testing.T) {
	for _, url := range []string{
		"redis://watcher:other@a:1/2?master_name=main&addr=b:1&username=app&password=s%26cret",
		"rediss://b:1?password=s%26cret&username=app&addr=A:1&addr=b:1&db=2&master_name=main&replica_only=false&skip_verify=true",
	} {
		o, err := redlock.ParseURL(url)
		must(t, err)
		mustEqual(t, "name", o.Addr, "main (Sentinel a:1)")
		mustEqual(t, "login", o.Username+":"+o.Password, "app:s&cret")
		mustEqual(t, "database", o.DB, 2)
	}
}

func TestParseURLRefusesAWrongSentinelURLWithoutQuotingIt(t *testing.T) {
	for parameters, want := range map[string]string{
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
	} {
		_, err := redlock.ParseURL("redis://a:1?" + parameters)
		testenv.ErrorIs(t, err, redlock.ErrInvalid)
		testenv.ErrorContains(t, err, want)
		mustEqual(t, "the secret is in "+err.Error(), strings.Contains(err.Error(), "s3cr3t"), false)
	}
}

func TestParseURLShowsItsOwnFormForTheSentinelURLOfAnotherLibrary(t *testing.T) {
	for _, url := range []string{
		"redis+sentinel://:s3cr3t@a:1,b:1/main/0", "rediss+sentinel://u:s3cr3t@a/main", "redis-sentinel://s3cr3t@a:1,b:1/0#main",
		"sentinel://:s3cr3t@a:1/0;sentinel://:s3cr3t@b:1/0", "Redis+Sentinel://u:s3cr3t", "redis://:s3cr3t@a:1?sentinelMasterId=main",
	} {
		_, err := redlock.ParseURL(url)
		testenv.ErrorIs(t, err, redlock.ErrInvalid)
		testenv.ErrorContains(t, err, "redis://HOST1:26379/DB?master_name=NAME&addr=HOST2:26379")
		mustEqual(t, "the secret is in "+err.Error(), strings.Contains(err.Error(), "s3cr3t"), false)
	}
	_, err := redlock.ParseURL("redis://sentinel:a&sentinel=b@sentinel:1?master_name=sentinel&sentinel_auth_empty_password=false")
	must(t, err)
}

func TestCheckWarnsOfAnEmptyHost(t *testing.T) {
	addr := startServers(t, 1).addrs()[0]
	port := addr[strings.LastIndex(addr, ":"):]
	for host, warns := range map[string]bool{"": true, "default:any@": true, "localhost": false} {
		client, err := connect(t, []string{"redis://" + host + port})
		must(t, err)
		acquireExtendRelease(t, client, "lock")
		health, err := client.Check(bounded(t))
		must(t, err)
		mustEqual(t, "a warning for the host "+host, slices.Contains(codes(health.Masters[0].Findings), redlock.FindingEmptyHost), warns)
	}
}
