package failover

import (
	"cmp"
	"context"
	"crypto/rand"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"
)

// A View is the state of a group as reported by one of the Sentinels in its URL.
type View struct {
	Sentinel string // the Sentinel's address, as given in the URL
	Master   string // the master address it reported
	Err      error  // the reason it did not report a master

	// DetailsErr is the reason that the remaining fields are zero, usually a missing permission.
	DetailsErr error

	Quorum     int
	ID         string
	MasterID   string
	MasterDown bool
	Peers      []Peer
	Working    int      // number of replicas that are up and replicating from the master
	Candidates int      // number of working replicas eligible for promotion
	Announced  []string // addresses of the candidates that the Sentinel lists
}

// A Peer is another Sentinel known to the one being queried.
type Peer struct {
	Addr, ID string
	Down     bool
}

// probes maps each placeholder address that GroupBehind is currently dialing to a func(*Group).
// When [Group.Dial] is given such an address, it passes its group to that function. The address is
// the only reliable channel: go-redis options have nowhere else to store the group, and a user's
// wrapper around the dialer may replace the context and the error.
var probes sync.Map

// GroupBehind returns the group that a client with options o connects to. It returns nil if o was
// not configured with a group or if o.Dialer no longer calls the group's dialer.
func GroupBehind(ctx context.Context, o *redis.Options) *Group {
	if !IsGroup(o) {
		return nil
	}
	var answer atomic.Pointer[Group]
	probeAddr := o.Addr + " " + rand.Text()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	probes.Store(probeAddr, func(g *Group) {
		answer.Store(g)
		cancel() // a wrapper may retry a failed dial until its context is done
	})
	defer probes.Delete(probeAddr)
	if conn, err := o.Dialer(ctx, o.Network, probeAddr); err == nil {
		conn.Close()
	}
	return answer.Load()
}

// Survey queries all Sentinels concurrently. It returns the address of the master that Dial would
// use, or "" if there is none, along with each Sentinel's view.
func (g *Group) Survey(ctx context.Context) (master string, views []View) {
	w := g.use()
	defer g.release()
	views = make([]View, len(g.Sentinels))
	var asking sync.WaitGroup
	for i, addr := range g.Sentinels {
		asking.Go(func() { views[i] = (&sentinel{group: g, addr: addr}).view(ctx) })
	}
	masterCtx, cancel := context.WithTimeout(ctx, g.timeout())
	defer cancel()
	master, _, _ = w.master(masterCtx) // the views explain any failure
	asking.Wait()
	return master, views
}

// view queries the Sentinel for its view of the group and then disconnects.
func (s *sentinel) view(ctx context.Context) View {
	defer s.disconnect()
	reply := s.ask(ctx)
	v := View{Sentinel: s.addr, Master: reply.addr, Err: reply.err}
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
	pipe.Exec(ctx) // errors are checked per command
	if v.DetailsErr = cmp.Or(master.Err(), peers.Err(), replicas.Err()); v.DetailsErr == nil {
		v.read(id.Val(), master.Val(), peers.Val(), replicas.Val())
	}
	return v
}

// read populates v from the replies to SENTINEL MYID, MASTER, SENTINELS and REPLICAS.
func (v *View) read(id string, master map[string]string, peers, replicas []map[string]string) {
	v.ID = id
	v.MasterID = master["runid"]
	v.MasterDown = isDown(master)
	v.Quorum, _ = strconv.Atoi(master["quorum"])
	for _, peer := range peers {
		v.Peers = append(v.Peers, Peer{address(peer), peer["runid"], isDown(peer)})
	}
	// Start from the total, because the list omits replicas with "replica-announced no".
	v.Candidates, _ = strconv.Atoi(master["num-slaves"])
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

// isDown reports whether a Sentinel has flagged server as down or disconnected. The latter counts
// because s_down is not set until down-after-milliseconds has elapsed.
func isDown(server map[string]string) bool {
	return strings.Contains(server["flags"], "s_down") || strings.Contains(server["flags"], "disconnected")
}
