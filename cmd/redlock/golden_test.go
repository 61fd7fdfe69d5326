//go:build unix

package main

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/inject"
	"github.com/quorumlock/quorumlock/internal/testing/golden"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// A printer is the report of a command.
type printer interface {
	print(w io.Writer, asJSON bool) error
}

// The golden files record what doctor, status and list print, so that any change to the text or the JSON shows up in
// a diff. A file's extension selects the format. Run the test with -update to rewrite the files.
func TestReportsMatchTheirGoldenFiles(t *testing.T) {
	reports := map[string]printer{}
	addDoctorExamples(reports)
	synctest.Test(t, func(t *testing.T) { addLockExamples(t, reports) })

	texts := map[string]string{}
	for name, r := range reports {
		var text strings.Builder
		require.NoError(t, r.print(&text, strings.HasSuffix(name, ".json")))
		texts[name] = text.String()
	}

	golden.Match(t, texts)
}

// addDoctorExamples adds doctor's reports, keyed by their golden files. Three healthy masters degrade step by step.
func addDoctorExamples(reports map[string]printer) {
	var health redlock.Health
	for i := range 3 {
		health.Masters = append(health.Masters, redlock.MasterHealth{
			Node:            fmt.Sprintf("10.0.0.%d:6379", i+1),
			Reachable:       true,
			Version:         "7.4.1",
			RunID:           fmt.Sprint("run ", i+1),
			Role:            "master",
			MaxmemoryPolicy: "noeviction",
			AppendOnly:      "yes",
			AppendFsync:     "always",
			ClockOffset:     2 * time.Millisecond,
			RoundTrip:       450 * time.Microsecond,
			Uptime:          36 * time.Hour,
			UptimeKnown:     true,
		})
	}

	const quorum = 2
	addReport := func(name string, err error) { reports["doctor/"+name] = new(newReport(health, err, quorum)) }
	addFinding := func(master int, code redlock.FindingCode, text string) {
		health.Masters[master].Add(redlock.Finding{Code: code, Err: errors.New(text)})
	}

	stop := func(master int) {
		health.Masters[master] = redlock.MasterHealth{Node: health.Masters[master].Node}
		addFinding(master, redlock.FindingRefused, "connection refused")
	}

	// All three masters are healthy.
	addReport("fine.txt", nil)
	addSentinelExamples(reports, health.Masters[0])

	// One master may evict locks and another is down, but two still form a quorum.
	health.Masters[0].MaxmemoryPolicy = "allkeys-lru"
	addFinding(0, redlock.FindingEviction, "maxmemory-policy allkeys-lru may evict locks")
	stop(1)
	addReport("warnings.txt", nil)
	addReport("warnings.json", nil)

	// The third master becomes a replica, which leaves only one that can grant locks.
	health.Masters[2].Role = "slave"
	addFinding(2, redlock.FindingReplica, "is a replica")
	addReport("unfit.txt", redlock.ErrUnfit)

	// The third master goes down too, so only one answers.
	stop(2)
	addReport("no-quorum.txt", redlock.ErrNoQuorum)
}

// addSentinelExamples adds doctor's reports for a healthy master, after turning it into a Sentinel group.
func addSentinelExamples(reports map[string]printer, group redlock.MasterHealth) {
	const quorum = 1
	group.Address = group.Node
	group.Node = "main (Sentinel s1:26379)"
	group.Replicas = 2
	group.Sentinels = map[string]string{
		"s1:26379": "reports 10.0.0.1:6379",
		"s2:26379": "reports no master: no answer in time",
	}
	group.Add(redlock.Finding{Code: redlock.FindingNoMinReplicas, Err: errors.New("min-replicas-to-write is off")})
	for _, name := range []string{"doctor/sentinel.txt", "doctor/sentinel.json"} {
		reports[name] = new(newReport(redlock.Health{Masters: []redlock.MasterHealth{group}}, nil, quorum))
	}
}

// addLockExamples adds the reports of status and list. It must run in virtual time, so that tokens and times are
// always the same.
func addLockExamples(t *testing.T, reports map[string]printer) {
	time.Sleep(time.Until(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)))
	random := rand.NewChaCha8([32]byte{}) // chooses the slots
	locks := redlocktest.New(t, redlock.WithTTL(time.Minute), inject.WithRandom(random))
	acquire := func(owner, name string, opts ...redlock.Option) {
		_, err := locks.NewClient(redlock.WithOwner(owner)).TryAcquire(t.Context(), name, opts...)
		require.NoError(t, err)
		time.Sleep(5 * time.Second) // gives each holder a different age
	}

	// Each lock is named for what its report shows. One master is down, so that the status reports include an error.
	acquire("web-1:100", "held")
	acquire("web-1:101", "readers", redlock.WithShared())
	acquire("web-2:102", "readers", redlock.WithShared())
	acquire("web-1:103", "slots", redlock.WithSlots(2))
	acquire("web-2:104", "slots", redlock.WithSlots(2))
	locks.Stop(4) // the last of five masters

	for _, name := range []string{"free", "held", "readers", "slots"} {
		reports["status/"+name+".txt"] = exampleStatusReport(t, locks.Client, name)
	}
	reports["status/held.json"] = exampleStatusReport(t, locks.Client, "held")

	// The list shows an exclusive lock and a shared one, as if a complete scan had found them.
	list := &lockList{
		Locks:   readStatuses(t.Context(), locks.Client, []string{"held", "readers"}),
		Masters: []masterScan{{Master: "master 1", Complete: true}},
	}
	const limit, quorum = 10, 1
	list.summarize(limit, quorum)
	reports["list/locks.txt"] = list

	locks.Stop(2, 3) // the remaining two masters are not a quorum
	reports["status/unknown.txt"] = exampleStatusReport(t, locks.Client, "held")
}

// exampleStatusReport returns the report of redlock status for a lock, with its times in UTC so that it does not
// depend on this machine's time zone.
func exampleStatusReport(t *testing.T, locks *redlock.Client, name string) printer {
	const firstSlot = 0
	all, err := readStatus(t.Context(), locks, name, firstSlot)
	require.NoError(t, err)
	for _, slot := range all.Slots {
		for i, h := range slot.Holders {
			slot.Holders[i].Since = h.Since.UTC()
		}
	}

	status := newSlotStatus(all, firstSlot)
	status.addSlots(all)
	return &status
}
