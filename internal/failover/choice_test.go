package failover

import (
	"context"
	"net"
	"net/url"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/dial"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// idleWatch returns a watch that asks none of its n Sentinels, so that the test can give their answers.
func idleWatch(n int) *watch {
	g := newGroup()
	w := startWatch(g)
	g.Sentinels, w.answers = make([]string, n), make([]answer, n)
	return w
}

// recordAnswers records one character for each Sentinel: a letter is the master that it names, "-"
// is an error, and "." means that it sends nothing new. So in "-.b", the first Sentinel fails, the
// second keeps its vote, and the third names master b.
func recordAnswers(w *watch, answers string) {
	for i, c := range answers {
		switch c {
		case '.':
		case '-':
			w.record(i, answer{err: errNoAnswer})
		default:
			w.record(i, answer{addr: string(c)})
		}
	}
}

// A master's term is a context that is canceled when another master is chosen, which closes the
// connections to the old one.
func TestWatchFollowsTheMasterThatMostSentinelsNameNow(t *testing.T) {
	type round struct {
		answers    string // see recordAnswers
		wantMaster string
	}
	// The watch switches only to a master with strictly more votes, and a Sentinel that fails loses its vote.
	tests := map[string][]round{
		"one Sentinel": {
			{answers: "a", wantMaster: "a"},
			{answers: "b", wantMaster: "b"},
			{answers: "-", wantMaster: "b"},
			{answers: "a", wantMaster: "a"},
		},
		"a minority": {
			{answers: "aaa", wantMaster: "a"},
			{answers: "b..", wantMaster: "a"},
			{answers: "a.b", wantMaster: "a"},
		},
		"a stale first Sentinel": {
			{answers: "abb", wantMaster: "b"},
		},
		"a majority": {
			{answers: "aaa", wantMaster: "a"},
			{answers: ".b.", wantMaster: "a"},
			{answers: "..b", wantMaster: "b"},
		},
		"a majority of five": {
			{answers: "aaaaa", wantMaster: "a"},
			{answers: "bb...", wantMaster: "a"},
			{answers: "....b", wantMaster: "b"},
		},
		"a tie": {
			{answers: "aaa", wantMaster: "a"},
			{answers: "-.b", wantMaster: "a"},
			{answers: ".-.", wantMaster: "b"},
		},
		"a tie with the first Sentinel": {
			{answers: "aaa", wantMaster: "a"},
			{answers: "b.-", wantMaster: "a"},
		},
		"three masters": {
			{answers: "aaa", wantMaster: "a"},
			{answers: "bc.", wantMaster: "a"},
			{answers: "..c", wantMaster: "c"},
		},
		"no answers": {
			{answers: "aaa", wantMaster: "a"},
			{answers: "---", wantMaster: "a"},
			{answers: "a..", wantMaster: "a"},
		},
		"Sentinels die with their master": {
			{answers: "aaa", wantMaster: "a"},
			{answers: "--.", wantMaster: "a"},
			{answers: "..b", wantMaster: "b"},
		},
		"a Sentinel comes back stale": {
			{answers: "aaa", wantMaster: "a"},
			{answers: "-bb", wantMaster: "b"},
			{answers: "a..", wantMaster: "b"},
		},
		"a failover back": {
			{answers: "aaa", wantMaster: "a"},
			{answers: "bbb", wantMaster: "b"},
			{answers: "aaa", wantMaster: "a"},
		},
	}
	for name, rounds := range tests {
		t.Run(name, func(t *testing.T) {
			w := idleWatch(len(rounds[0].answers))
			var last string
			var lastTerm context.Context

			for i, round := range rounds {
				recordAnswers(w, round.answers)
				want := round.wantMaster
				if i > 0 {
					// A change of master ends the term, even if no client dials.
					termEnded := lastTerm.Err() != nil
					masterChanged := want != last
					assert.Equal(t, masterChanged, termEnded, "end of %s's term after %s", last, round.answers)
				}

				addr, term, err := w.master(testenv.Bounded(t))
				require.NoError(t, err, "after %s", round.answers)
				require.Equal(t, want, addr, "after %s", round.answers)
				require.NoError(t, term.Err(), "the current term after %s", round.answers)
				last, lastTerm = addr, term
			}
		})
	}
}

// The first choice is made as soon as a majority agrees or all Sentinels have answered. Otherwise, it is made
// stragglerWait after the first vote, with the votes that have arrived by then.
func TestFirstChoiceWaitsBrieflyForAMajority(t *testing.T) {
	const (
		soon  = stragglerWait - time.Millisecond
		late  = 10 * stragglerWait
		limit = time.Minute
	)
	tests := map[string]struct {
		first, second string        // see recordAnswers
		delay         time.Duration // of the second answers
		wantMaster    string        // the master, or "" for an error
		wantAfter     time.Duration // when the call returns
	}{
		"a majority": {
			first: "aa.", second: "..b", delay: soon, wantMaster: "a", wantAfter: 0,
		},
		"the fastest is stale": {
			first: "a..", second: ".bb", delay: soon, wantMaster: "b", wantAfter: soon,
		},
		"two stale Sentinels of five": {
			first: "aa...", second: "..bbb", delay: soon, wantMaster: "b", wantAfter: soon,
		},
		"half of the Sentinels": {
			first: "aa..", second: "..bb", delay: soon, wantMaster: "a", wantAfter: soon,
		},
		"errors are not votes": {
			first: "a---...", second: "....bb.", delay: soon, wantMaster: "b", wantAfter: stragglerWait,
		},
		"the others hang": {
			first: "a..", second: ".bb", delay: late, wantMaster: "a", wantAfter: stragglerWait,
		},
		"the others are down": {
			first: "-a-", second: "...", delay: soon, wantMaster: "a", wantAfter: 0,
		},
		"errors do not start the wait": {
			first: "--.", second: "..a", delay: late, wantMaster: "a", wantAfter: late,
		},
		"all are down": {
			first: "---", second: "aaa", delay: soon, wantMaster: "", wantAfter: 0,
		},
		"all hang": {
			first: "...", second: "...", delay: soon, wantMaster: "", wantAfter: limit,
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), limit)
				defer cancel()
				w, began := idleWatch(len(tt.first)), time.Now()
				recordAnswers(w, tt.first)
				defer time.AfterFunc(tt.delay, func() { recordAnswers(w, tt.second) }).Stop()

				for range 2 { // the second call does not wait again
					addr, _, err := w.master(ctx)

					if tt.wantMaster == "" {
						assert.Error(t, err)
					} else {
						assert.NoError(t, err)
					}
					assert.Equal(t, tt.wantMaster, addr)
					assert.Equal(t, tt.wantAfter, time.Since(began))
				}
			})
		})
	}
}

// The timeout also limits how long a hung Sentinel keeps its vote.
func TestGroupUsesItsDialersTimeoutOrTheDefault(t *testing.T) {
	withTimeout := newGroup()
	withTimeout.Dialer.Timeout = time.Hour

	assert.Equal(t, time.Hour, withTimeout.timeout())
	assert.Equal(t, dial.DefaultTimeout, new(Group).timeout())
}

// A chosen master wins ties, so choosing at the first answer would favor the Sentinel that gave it.
func TestFirstChoiceDoesNotPreferTheFastestSentinel(t *testing.T) {
	w := idleWatch(3)

	recordAnswers(w, "..a")

	assert.Empty(t, w.chosen, "no client has asked for the master yet")
}

// startRawSentinel starts a Sentinel that answers the question for the master "main" with the string in reply,
// which is in the Redis wire format.
func startRawSentinel(t *testing.T) (addr string, reply *atomic.Value) {
	t.Helper()
	srv, err := server.NewServer("127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(srv.Close)

	reply = new(atomic.Value)
	require.NoError(t, srv.Register("SENTINEL", func(p *server.Peer, _ string, args []string) {
		if !slices.Equal(args, []string{"get-master-addr-by-name", "main"}) {
			p.WriteError("ERR another question")
			return
		}
		p.WriteRaw(reply.Load().(string))
	}))
	return srv.Addr().String(), reply
}

// Each bad reply follows good ones, whose address it must not reuse. The cases share one client, because it must
// also recover from each bad reply.
func TestAskGivesAVoteOnlyForAFreshAndCompleteAnswer(t *testing.T) {
	addr, reply := startRawSentinel(t)
	g := newGroup(addr)
	s := &sentinel{group: g, addr: g.Sentinels[0]}
	defer s.disconnect()

	// requireVote makes the Sentinel name a master at the given port, and checks that ask returns it.
	requireVote := func(t *testing.T, port string) {
		t.Helper()
		reply.Store("*2\r\n+::1\r\n+" + port + "\r\n") // an array of the host and the port
		got := s.ask(testenv.Bounded(t))
		require.NoError(t, got.err)
		require.Equal(t, "[::1]:"+port, got.addr)
	}

	tests := []struct {
		name, reply string
	}{
		{name: "null", reply: "*-1\r\n"},
		{name: "empty array", reply: "*0\r\n"},
		{name: "no port", reply: "*1\r\n+a\r\n"},
		{name: "extra element", reply: "*3\r\n+a\r\n+1\r\n+2\r\n"},
		{name: "error", reply: "-ERR busy\r\n"},
		{name: "not a Sentinel", reply: "-ERR unknown command\r\n"},
		{name: "password required", reply: "-NOAUTH\r\n"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			requireVote(t, "1")
			requireVote(t, "2")
			reply.Store(tt.reply)

			got := s.ask(t.Context())

			assert.Error(t, got.err)
			assert.NotErrorIs(t, got.err, errNoAnswer)
			assert.Empty(t, got.addr)
		})
	}

	t.Run("no reply", func(t *testing.T) {
		requireVote(t, "1")
		requireVote(t, "2")
		reply.Store("")
		g.Dialer.Timeout = time.Millisecond
		defer func() { g.Dialer.Timeout = time.Hour }()

		got := s.ask(t.Context())

		assert.ErrorIs(t, got.err, errNoAnswer)
		assert.Empty(t, got.addr)
	})

	requireVote(t, "3")
}

func TestEachOpenConnectionKeepsFollowingTheSentinels(t *testing.T) {
	former, promoted := startSilentServer(t), startSilentServer(t)
	addr, setMaster := startSentinel(t, former)
	g := newGroup(addr)
	first, closed, last := mustReach(t, g, former), mustReach(t, g, former), mustReach(t, g, former)
	for range 3 { // closing one connection repeatedly must not stop the watch for the others
		closed.Close()
	}

	setMaster(promoted)

	// The former master never sends anything, so each read blocks until the watch closes the connection.
	deadline, _ := testenv.Bounded(t).Deadline()
	for _, conn := range []net.Conn{first, last} {
		conn.SetReadDeadline(deadline)
		_, err := conn.Read(make([]byte, 1))
		require.ErrorIs(t, err, net.ErrClosed)
	}
	mustReach(t, g, promoted)
}

// splitURL parses a URL and passes it to Split.
func splitURL(t *testing.T, text string) (*Group, *url.URL, error) {
	t.Helper()
	u, err := url.Parse(text)
	require.NoError(t, err)
	return Split(u)
}

// The URL names Sentinels b and c twice, in different spellings. su:sp are the Sentinels' credentials,
// and u:p are the master's.
func TestSplitGivesEachSentinelOneVoteAndKeepsTheDatabase(t *testing.T) {
	g, master, err := splitURL(t, "redis://su:sp@B/3?addr=c:1&master_name=m%2B&addr=b:6379&addr=a:1&addr=C:1"+
		"&username=u&password=p&db=4&replica_only=false")

	require.NoError(t, err)
	assert.Equal(t, []string{"a:1", "b:6379", "c:1"}, g.Sentinels)
	assert.Equal(t, "m+", g.MasterName)
	assert.Equal(t, "su", g.Username)
	assert.Equal(t, "sp", g.Password)

	assert.Equal(t, "u:p", master.User.String())
	assert.Equal(t, "/3", master.Path)
	assert.Equal(t, "db=4", master.Query().Encode())
}

func TestSplitRefusesURLsThatCouldLeadToAnotherServer(t *testing.T) {
	queries := []string{
		// The master's name is missing or ambiguous, or the query is malformed.
		"addr=b:1",
		"master_name=",
		"master_name=m,n",
		"master_name=m&password=%zz",
		// A Sentinel's address is invalid.
		"master_name=m&addr=b",
		"master_name=m&addr=b:0",
		"master_name=m&addr=b:65536",
		"master_name=m&addr=$B:1",
		// Requests could go to a replica.
		"master_name=m&replica_only=true",
		"master_name=m&replica_only=maybe",
		"master_name=m&route_by_latency=true",
		"master_name=m&route_randomly=true",
		"master_name=m&use_disconnected_replicas=true",
	}
	for _, query := range queries {
		t.Run(query, func(t *testing.T) {
			_, _, err := splitURL(t, "redis://a:1?"+query)

			assert.Error(t, err)
		})
	}
}
