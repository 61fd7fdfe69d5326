package failover

import (
	"context"
	"crypto/rand"
	"errors"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"
)

// A View is what one Sentinel of a URL says about its group.
type View struct {
	Sentinel string // its address in the URL
	Master   string // the address that it names
	Err      error  // why it names none

	// The other fields are zero if the Sentinel does not show them to this user.
	Quorum     int
	ID         string
	MasterID   string
	MasterDown bool
	Peers      []Peer
	Working    int      // the replicas that are up, and follow the master
	Candidates int      // those that it could promote
	Announced  []string // the addresses of the candidates that it shows
}

// A Peer is another Sentinel that a Sentinel knows.
type Peer struct {
	Addr, ID string
	Down     bool
}

// questions has a func(*Group) for each address with which GroupBehind is calling a dialer.
// [Group.Dial] passes its group to that function. The options of a go-redis client have no other place for the group,
// and a user's wrapper around the dialer may replace the context and the error, but passes the address on.
var questions sync.Map

// GroupBehind returns the group to which a client connects. It returns nil if the options have no group,
// or if their dialer no longer calls that of the group.
func GroupBehind(ctx context.Context, o *redis.Options) *Group {
	if !IsGroup(o) {
		return nil
	}
	var answer atomic.Pointer[Group]
	question := o.Addr + " " + rand.Text()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	questions.Store(question, func(g *Group) {
		answer.Store(g)
		cancel() // a wrapper may repeat a failed dial until its context ends
	})
	defer questions.Delete(question)
	if conn, err := o.Dialer(ctx, o.Network, question); err == nil {
		conn.Close()
	}
	return answer.Load()
}

// Survey asks all Sentinels at the same time. It returns their views, and the master that Dial uses, or "".
func (g *Group) Survey(ctx context.Context) (master string, views []View) {
	w := g.use()
	defer g.release()
	views = make([]View, len(g.Sentinels))
	var asking sync.WaitGroup
	for i, addr := range g.Sentinels {
		asking.Go(func() { views[i] = (&sentinel{group: g, addr: addr}).view(ctx) })
	}
	choosing, cancel := context.WithTimeout(ctx, g.timeout())
	defer cancel()
	master, _, _ = w.master(choosing) // the views have the reasons for an error
	asking.Wait()
	return master, views
}

func (s *sentinel) view(ctx context.Context) View {
	defer s.disconnect()
	named := s.ask(ctx)
	v := View{Sentinel: s.addr, Master: named.addr, Err: named.err}
	if v.Err != nil {
		return v
	}
	ctx, cancel := context.WithTimeout(ctx, s.group.timeout())
	defer cancel()
	client, name := s.client, s.group.MasterName
	defer context.AfterFunc(ctx, func() { client.Close() })()
	master := redis.NewMapStringStringCmd(ctx, "sentinel", "master", name)
	peers := redis.NewMapStringStringSliceCmd(ctx, "sentinel", "sentinels", name)
	replicas := redis.NewMapStringStringSliceCmd(ctx, "sentinel", "replicas", name)
	id := redis.NewStringCmd(ctx, "sentinel", "myid")
	pipe := client.Pipeline()
	pipe.BatchProcess(ctx, master, peers, replicas, id)
	pipe.Exec(ctx) // each command has its own error
	if errors.Join(master.Err(), peers.Err(), replicas.Err()) == nil {
		v.read(id.Val(), master.Val(), peers.Val(), replicas.Val())
	}
	return v
}

// read sets the fields from the replies to SENTINEL MYID, MASTER, SENTINELS and REPLICAS.
func (v *View) read(id string, master map[string]string, peers, replicas []map[string]string) {
	v.ID, v.MasterID, v.MasterDown = id, master["runid"], isDown(master)
	v.Quorum, _ = strconv.Atoi(master["quorum"])
	for _, peer := range peers {
		v.Peers = append(v.Peers, Peer{address(peer), peer["runid"], isDown(peer)})
	}
	v.Candidates, _ = strconv.Atoi(master["num-slaves"]) // the list lacks those with replica-announced no
	v.Working = v.Candidates
	for _, replica := range replicas {
		switch {
		case isDown(replica), replica["master-link-status"] != "ok":
			v.Working--
			v.Candidates--
		case replica["slave-priority"] == "0":
			v.Candidates--
		default:
			v.Announced = append(v.Announced, address(replica))
		}
	}
}

// isDown also accepts the flag disconnected, because s_down appears only after down-after-milliseconds.
func isDown(server map[string]string) bool {
	return strings.Contains(server["flags"], "s_down") || strings.Contains(server["flags"], "disconnected")
}
