//go:build unix

package main

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// statusOutputs holds the results of status in both formats.
type statusOutputs struct {
	text, json result
	report     lockStatus // decoded from json
}

// showStatus runs status for the lock "k", as text and as JSON.
func (c *cluster) showStatus() statusOutputs {
	c.t.Helper()
	text := execute(c.env(), "status", "k")
	json := execute(c.env(), "status", "k", "--json")
	return statusOutputs{text: text, json: json, report: decodeJSON[lockStatus](c.t, json)}
}

// assertState checks the exit status of both formats, the texts in the text output, and the state in the JSON
// report, which must describe five masters.
func (s statusOutputs) assertState(t *testing.T, exit int, state redlock.State, texts ...string) {
	t.Helper()
	s.text.assertExit(t, exit, texts...)
	s.json.assertExit(t, exit)
	assert.Equal(t, state, s.report.State, s.json.String())
	assert.Equal(t, 3, s.report.Quorum)
	require.Len(t, s.report.Masters, 5)
}

func TestStatusShowsAFreeLock(t *testing.T) {
	c := startMasters(t, 5)

	got := c.showStatus()

	got.assertState(t, 0, redlock.StateFree, "k: free on 5 of 5 masters (quorum 3)")
}

func TestStatusShowsTheHolderButNotItsRandomValue(t *testing.T) {
	c := startMasters(t, 5)
	l := c.acquire("k")
	host, err := os.Hostname()
	require.NoError(t, err)
	owner := fmt.Sprintf("%s:%d", host, os.Getpid())
	random := c.masters[0].Client().Get(bounded(t), "k").Val()[:8] // the key's value begins with its random part

	got := c.showStatus()

	got.assertState(t, 0, redlock.StateHeld, "k: held by "+owner+" on 5 of 5 masters (quorum 3), for another ")
	assert.NotContains(t, fmt.Sprint(got.report), random)

	for _, m := range got.report.Masters {
		assert.Equal(t, redlock.StateHeld, m.State)
		assert.Equal(t, owner, m.Holder)
		assert.Equal(t, l.Token(), m.Counter)
		require.NotNil(t, m.LeftMS)
		assert.Positive(t, *m.LeftMS)
	}
}

func TestStatusShowsTheStateThatAQuorumAgreesOn(t *testing.T) {
	c := startMasters(t, 5)
	c.acquire("k")

	// The holder keeps three of five masters.
	c.onMasters(3, 4).do("DEL k")
	got := c.showStatus()
	got.assertState(t, 0, redlock.StateHeld, "on 3 of 5")

	// The holder keeps only two, so the three free masters are a quorum.
	c.onMaster(2).do("DEL k")
	got = c.showStatus()
	got.assertState(t, 0, redlock.StateFree, "free on 3 of 5 masters", "a pending or failed attempt")

	// Two clients have two masters each. The other client's keys name no owner, and never expire.
	c.onMasters(2, 3).do("SET k other")
	got = c.showStatus()
	got.assertState(t, 0, redlock.StateSplit, "split: ", "held by an unknown client on 2", "free on 1", "never")

	// The other client reaches a quorum.
	c.onMaster(4).do("SET k other")
	got = c.showStatus()
	got.assertState(t, 0, redlock.StateHeld,
		"held by an unknown client on 3 of 5 masters (quorum 3), without an expiry", "another library")

	// The master that decides the vote is down.
	c.killMaster(4)
	got = c.showStatus()
	got.assertState(t, exitNoQuorum, redlock.StateUnknown, "unknown: ", "errors from 1", "connection refused")
	assert.NotEmpty(t, got.report.Masters[4].Error)

	// Three free masters outvote the dead one and one with unrelated data.
	c.onMasters(0, 1, 2, 3).do("DEL k")
	c.onMaster(0).do("LPUSH k 1")
	got = c.showStatus()
	got.assertState(t, 0, redlock.StateFree, "free on 3 of 5", "has unrelated data under the lock's key", "WRONGTYPE")
}

func TestStatusAnswersDespiteAStalledMaster(t *testing.T) {
	useRealAnswerTimeout(t)
	c := startMasters(t, 3)
	_, err := c.masters[0].Pause(bounded(t))
	require.NoError(t, err)

	got := execute(c.env(), "status", "k")

	got.assertExit(t, 0, "free on 2 of 3", "no answer within")

	require.NoError(t, c.masters[0].Resume(bounded(t)))
}

// A lock can be reserved for a waiting client. The test writes such a value by hand; the ticket's details are
// arbitrary.
func TestStatusShowsAReservation(t *testing.T) {
	c := startMasters(t, 1)
	const waitingSince, channel = 1, "quorumlock:a"
	value := transport.ReservedPrefix + transport.ReservingTicket(waitingSince, time.Second, channel)
	require.NoError(t, c.masters[0].Client().Set(bounded(t), "k", value, time.Hour).Err())

	execute(c.env(), "status", "k").assertExit(t, 0, "(reserved)", "k: reserved for a waiting client on 1 of 1")
	execute(c.env(), "status", "k", "--json").assertExit(t, 0, `"state": "reserved"`)
}

func TestStatusAndDoctorNameAKeyThatBlocksTheLock(t *testing.T) {
	tests := []struct {
		name, command          string
		wantDoctor, wantStatus string // texts in the output of each subcommand
		wantStatusExit         int
	}{
		{
			name:           "counter is not a number",
			command:        "SET {k}:fence wood",
			wantDoctor:     `other than a counter under the key "{k}:fence"`,
			wantStatus:     "the lock's counter key",
			wantStatusExit: exitNoQuorum,
		},
		{
			name:           "counter is a hash",
			command:        "HSET {k}:fence a 1",
			wantDoctor:     `other than a counter under the key "{k}:fence"`,
			wantStatus:     "unrelated data",
			wantStatusExit: exitNoQuorum,
		},
		{
			name:           "lock is a hash",
			command:        "HSET k a 1",
			wantDoctor:     `another type under the key "k"`,
			wantStatus:     "another type",
			wantStatusExit: exitNoQuorum,
		},
		{
			name:           "lock never expires",
			command:        "SET k theirs",
			wantDoctor:     `no expiry on the key "k"`,
			wantStatus:     "without an expiry",
			wantStatusExit: 0, // the masters agree that the lock is held
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := startMasters(t, 3)

			// On one master, the key is only a warning.
			c.onMaster(0).do(tt.command)
			execute(c.env(), "doctor", "--key=k").assertExit(t, exitWarning, tt.wantDoctor)

			// On all three, it blocks the lock.
			c.onMasters(1, 2).do(tt.command)
			execute(c.env(), "doctor", "--key=k").
				assertExit(t, exitCritical, tt.wantDoctor, "a lock named by --key cannot be acquired")
			execute(c.env(), "status", "k").assertExit(t, tt.wantStatusExit, tt.wantStatus)
		})
	}
}

func TestDoctorOnlyWarnsOfABlockingKeyThatExpires(t *testing.T) {
	c := startMasters(t, 3)
	c.do("HSET k a 1")
	c.do("EXPIRE k 600")

	got := execute(c.env(), "doctor", "--key=k")

	got.assertExit(t, exitWarning, "until that key expires")
}
