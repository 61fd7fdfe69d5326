package failover

import (
	"net"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/internal/testing/testnet"
)

func TestReadCountsOnlyReplicasThatCouldTakeOver(t *testing.T) {
	replica := func(flags, priority, link string) map[string]string {
		return map[string]string{
			"ip": "r", "port": "4", "flags": flags, "slave-priority": priority, "master-link-status": link,
		}
	}
	// The master has six replicas, of which the Sentinel announces only five.
	master := map[string]string{"runid": "m", "flags": "s_down,master", "quorum": "2", "num-slaves": "6"}
	replicas := []map[string]string{
		replica("slave", "100", "ok"),              // healthy
		replica("slave", "0", "ok"),                // works, but priority 0 is never promoted
		replica("slave", "100", "err"),             // has lost its link to the master
		replica("s_down,slave", "100", "ok"),       // the Sentinel considers it down
		replica("slave,disconnected", "100", "ok"), // the Sentinel has no connection to it
	}
	peers := []map[string]string{
		{"ip": "::1", "port": "2", "runid": "b", "flags": "sentinel"},
		{"ip": "c", "port": "3", "runid": "c", "flags": "sentinel,disconnected"},
	}

	const sentinelID = "a"
	var got View
	got.read(sentinelID, master, peers, replicas)

	want := View{
		Quorum:     2,
		ID:         sentinelID,
		MasterID:   "m",
		MasterDown: true,
		Peers:      []Peer{{Addr: "[::1]:2", ID: "b"}, {Addr: "c:3", ID: "c", Down: true}},
		Candidates: 2, // the first replica and the unannounced one
		Working:    3, // also the second replica
		Announced:  []string{"r:4"},
	}
	assert.Equal(t, want, got)
}

func TestSurveyReturnsEvenIfASentinelHangs(t *testing.T) {
	testenv.LeavesNoGoroutine(t)
	g := newGroup(startSilentServer(t))
	g.Dialer.Timeout = 50 * time.Millisecond

	master, views := g.Survey(t.Context())

	assert.Empty(t, master)
	require.Len(t, views, 1)
	assert.Same(t, errNoAnswer, views[0].Err)
}

func TestGroupBehindFindsNoGroupForAPlainDialer(t *testing.T) {
	testenv.LeavesNoGoroutine(t)
	options := &redis.Options{Dialer: new(net.Dialer).DialContext}

	assert.Nil(t, GroupBehind(t.Context(), options))
}

func TestDialNamesAMasterThatItCannotReach(t *testing.T) {
	master := testnet.UnusedAddr(t)
	addr, _ := startSentinel(t, master)

	_, err := newGroup(addr).Dial(testenv.Bounded(t), "tcp", "")

	require.ErrorContains(t, err, "the Sentinels report the master at "+master)
}
