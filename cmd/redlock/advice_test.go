package main

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/redlock"
)

// serverKinds has a master for each kind of server that gets its own remedies.
var serverKinds = map[string]redlock.MasterHealth{
	"an own server":         {},
	"a user without CONFIG": {Findings: []redlock.Finding{{Code: redlock.FindingNoConfig}}},
	"a managed Redis":       {Findings: []redlock.Finding{{Code: redlock.FindingNoConfig}}, Managed: true},
}

// With noeviction, a full cache refuses nearly all writes.
func TestAdviceToStopEvictingExcludesACache(t *testing.T) {
	const want = `(?s)^a cache must keep evicting, so its locks need other servers.*changing-masters\.md\n.*not a cache: .*noeviction`
	eviction := redlock.Finding{Code: redlock.FindingEviction, Err: errors.New("may evict locks")}

	for kind, master := range serverKinds {
		assert.Regexp(t, want, adviceFor(eviction, master), kind)

		master.Address = "10.0.0.1:6379"
		assert.Regexp(t, want, adviceFor(eviction, master), "%s in a Sentinel group", kind)
	}
}

func TestAdviceToUseOtherMastersWarnsAgainstSwappingTheList(t *testing.T) {
	for _, code := range []redlock.FindingCode{redlock.FindingEviction, redlock.FindingReplica, redlock.FindingNoSpare} {
		for kind, master := range serverKinds {
			got := adviceFor(redlock.Finding{Code: code}, master)

			assert.Regexp(t, `two holders, so follow \S+changing-masters\.md`, got, "%s on %s", code, kind)
		}
	}
}
