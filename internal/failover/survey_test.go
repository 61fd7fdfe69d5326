package failover

import (
	"net"
	"reflect"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/internal/testenv/testnet"
)

func TestReadCountsOnlyReplicasThatCouldTakeOver(t *testing.T) {
	replica := func(flags, priority, link string) map[string]string {
		return map[string]string{"ip": "r", "port": "4", "flags": flags, "slave-priority": priority, "master-link-status": link}
	}
	var got View
	got.read("a",
		map[string]string{"runid": "m", "flags": "s_down,master", "quorum": "2", "num-slaves": "6"}, // one is not announced
		[]map[string]string{
			{"ip": "::1", "port": "2", "runid": "b", "flags": "sentinel"},
			{"ip": "c", "port": "3", "runid": "c", "flags": "sentinel,disconnected"},
		},
		[]map[string]string{
			replica("slave", "100", "ok"), replica("slave", "0", "ok"), replica("slave", "100", "err"),
			replica("s_down,slave", "100", "ok"), replica("slave,disconnected", "100", "ok"),
		})
	want := View{Quorum: 2, ID: "a", MasterID: "m", MasterDown: true, Peers: []Peer{{"[::1]:2", "b", false}, {"c:3", "c", true}}, Candidates: 2}
	want.Working, want.Announced = 3, []string{"r:4"}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestSurveyEndsAlthoughASentinelHangs(t *testing.T) {
	testenv.LeavesNoGoroutine(t)
	g := newGroup(startSilentServer(t))
	g.Dialer.Timeout = 50 * time.Millisecond
	if master, views := g.Survey(t.Context()); master != "" || len(views) != 1 || views[0].Err != errNoAnswer {
		t.Errorf("got %q, %+v", master, views)
	}
	if g := GroupBehind(t.Context(), &redis.Options{Dialer: new(net.Dialer).DialContext}); g != nil {
		t.Errorf("a plain dialer has the group %v", g)
	}
}

func TestDialNamesAMasterThatItCannotReach(t *testing.T) {
	master := testnet.UnusedAddr(t)
	addr, _ := startSentinel(t, master)
	_, err := newGroup(addr).Dial(testenv.Bounded(t), "tcp", "")
	testenv.ErrorContains(t, err, "the Sentinels report the master at "+master)
}
