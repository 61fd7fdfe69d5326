//go:build unix

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// runOnce runs the job "report", which is due every second, until one run has ended.
func (c *cluster) runOnce(job func() error) {
	c.t.Helper()
	ctx, shutDown := context.WithCancel(bounded(c.t))
	defer shutDown()
	locks, err := redlock.Connect(ctx, c.urls(), redlock.WithOwner("web-3"), redlock.WithTTL(10*time.Minute),
		redlock.WithMasterTimeout(time.Minute))
	require.NoError(c.t, err)
	defer locks.Close()

	err = locks.Every(ctx, "report", time.Second, 0, func(context.Context, time.Time) error {
		defer shutDown()
		return job()
	})
	require.ErrorIs(c.t, err, context.Canceled)
}

func TestStatusShowsTheLastRunOfAJob(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 3)
	assert.NotContains(t, execute(c.env(), "status", "report").stdout, "last run")

	c.runOnce(func() error {
		eventually(t, "status shows the run", func() bool {
			return strings.Contains(execute(c.env(), "status", "report").stdout, "last run: running for")
		})
		return errors.New("the password is s3cret")
	})

	text, asJSON := execute(c.env(), "status", "report"), execute(c.env(), "status", "report", "--json")
	text.assertExit(t, 0, "schedule: every 1s with offset 0s", "last run: failed after", "on web-3", "next run: due 20")
	run := decodeJSON[lockStatus](t, asJSON).LastRun
	require.NotNil(t, run)
	assert.Equal(t, keyspace.Failed, run.Result)
	assert.Equal(t, time.Second, run.NextDue.Sub(run.Due))
	assert.NotContains(t, text.stdout+asJSON.stdout, "s3cret")
}

func TestStatusCombinesTheRecordWithTheLock(t *testing.T) {
	due := time.Date(2027, time.January, 8, 3, 0, 0, 0, time.FixedZone("", 3600))
	record := keyspace.Run{Token: 7, Owner: "web-3", Due: due, NextDue: due.Add(time.Hour), Started: due.UTC(), TookMS: 1500}
	tests := map[string]struct {
		result  keyspace.Result
		state   redlock.State
		holders []redlock.Holder
		after   time.Duration
		want    string
	}{
		"a success": {result: keyspace.Succeeded, after: time.Minute, want: "succeeded after 1.5s, on web-3\n" +
			"          due 2027-01-08T03:00:00+01:00, started 2027-01-08T03:00:00+01:00\nnext run: due 2027-01-08T04:00:00+01:00\n"},
		"the next run is starting": {result: keyspace.Failed, after: time.Hour + time.Second, want: "04:00:00+01:00\n"},
		"the next run is overdue":  {result: keyspace.Failed, after: 61 * time.Minute, want: "04:00:00+01:00, overdue by 1m0s\n"},
		"a long run": {
			result: keyspace.Running, holders: []redlock.Holder{{Owner: "web-3", Token: 7}}, after: time.Minute, want: "running for 1m0s",
		},
		"a run that has just started": {result: keyspace.Running, after: time.Millisecond, want: "running for 0s"},
		"too few masters":             {result: keyspace.Running, state: redlock.StateUnknown, after: time.Minute, want: "running"},
		"a process that has died":     {result: keyspace.Running, after: time.Minute, want: "abandoned without a result"},
		"a later lock of its owner": {
			result: keyspace.Running, holders: []redlock.Holder{{Owner: "web-3", Token: 8}}, after: time.Minute, want: "abandoned",
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			record.Result = tt.result
			status := redlock.Status{Time: due.Add(tt.after)}
			status.State, status.Holders = cmp.Or(tt.state, redlock.StateFree), tt.holders
			var out strings.Builder

			newLastRun(record, status).print(&out)

			assert.Contains(t, out.String(), tt.want)
		})
	}
}

func TestStatusShowsARetryAndAJobThatHasNotRunYet(t *testing.T) {
	due := time.Date(2027, time.January, 8, 3, 0, 0, 0, time.UTC)
	failed := keyspace.Run{Result: keyspace.Failed, Due: due, NextDue: due.Add(time.Hour), Retry: 1, Retries: 3, RetryAt: due.Add(time.Minute)}
	deployed := keyspace.Run{Result: keyspace.Skipped, Due: due, NextDue: due.Add(time.Hour)}
	for want, tt := range map[string]struct {
		record keyspace.Run
		after  time.Duration
	}{
		"failed after 0s, in retry 1 of 3":                                {failed, 0},
		"next run: due 2027-01-08T03:01:00Z, as retry 2 of 3\n":           {failed, time.Minute},
		"as retry 2 of 3, overdue by 1m0s":                                {failed, 2 * time.Minute},
		"next run: due 2027-01-08T04:00:00Z, overdue by 1m0s":             {failed, 61 * time.Minute},
		"last run: none recorded\nnext run: due 2027-01-08T04:00:00Z\n":   {deployed, time.Minute},
		"none recorded\nnext run: due 2027-01-08T04:00:00Z, overdue by 1": {deployed, 61 * time.Minute},
	} {
		var out strings.Builder

		newLastRun(tt.record, redlock.Status{Time: due.Add(tt.after)}).print(&out)

		assert.Contains(t, out.String(), want)
	}
}

func TestDoctorFinishesItsSearchBesideManyMarks(t *testing.T) {
	t.Parallel()
	c := startServers(t, 1)
	c.needSearch()
	const marks = 6000 // with their counters, more keys than the search would otherwise read
	var keysAndValues []any
	for i := range marks {
		mark := keyspace.MarkName(fmt.Sprint("poller:", i%150), time.Unix(int64(i), 0))
		keysAndValues = append(keysAndValues, mark, lockValue+" web-3"+transport.KeptSuffix, transport.CounterKey(mark), 1)
	}
	c.eval(`for i = 1, #ARGV, 2 do redis.call('SET', ARGV[i], ARGV[i + 1], 'EX', 3600) end`, keysAndValues...)

	assert.NotContains(t, executeDoctor(c.env()).stdout, "search", "the search must neither give up nor be skipped")
}

func TestStatusSaysIfItCannotReadTheLastRun(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 3)
	clients, err := (&masterFlags{urls: c.urls()}).dial()
	require.NoError(t, err)
	defer clients.close()
	status := redlock.Status{Name: "report", Quorum: 2, Slots: []redlock.SlotStatus{{Masters: make([]redlock.MasterStatus, 3)}}}
	for i := range 3 {
		status.Slots[0].Masters[i].State = redlock.StateFree
	}

	c.killMaster(0)
	_, withAQuorum := readLastRun(bounded(t), clients, status)
	c.killMaster(1)
	_, without := readLastRun(bounded(t), clients, status)

	require.NoError(t, withAQuorum)
	assert.ErrorContains(t, without, "its last run is uncertain")
}

func TestListShowsTheMarksOfAJobOnlyOnRequest(t *testing.T) {
	t.Parallel()
	c := startServers(t, 3)
	c.runOnce(func() error { return nil })
	c.acquire("report@example.com")

	for _, prefix := range []string{"", "report"} {
		got := execute(c.env(), "list", prefix)
		got.assertExit(t, 0, "report@example.com")
		assert.NotContains(t, got.stdout, "report@2")
	}
	got := execute(c.env(), "list", "report@")
	got.assertExit(t, 0, "report@2")
	assert.NotContains(t, got.stdout, "last-run")
}
