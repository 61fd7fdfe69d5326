package failover

import (
	"context"
	"errors"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alicebob/miniredis/v2/server"

	"github.com/quorumlock/quorumlock/internal/dial"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// idleWatch returns a watch that asks none of its n Sentinels, so that the test can give their answers.
func idleWatch(n int) *watch {
	g := newGroup()
	w := startWatch(g)
	g.Sentinels, w.answers = make([]string, n), make([]answer, n)
	return w
}

// recordAnswers records one character for each Sentinel: a letter is a master, "-" is an error, and "." is no new answer.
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

func TestWatchFollowsTheMasterThatMostSentinelsNameNow(t *testing.T) {
	for name, test := range map[string]struct{ rounds, masters string }{
		"one Sentinel":                    {"a b - a", "abba"},
		"a minority":                      {"aaa b.. a.b", "aaa"},
		"a stale first Sentinel":          {"abb", "b"},
		"a majority":                      {"aaa .b. ..b", "aab"},
		"a majority of five":              {"aaaaa bb... ....b", "aab"},
		"a tie":                           {"aaa -.b .-.", "aab"},
		"a tie with the first Sentinel":   {"aaa b.-", "aa"},
		"three masters":                   {"aaa bc. ..c", "aac"},
		"no answers":                      {"aaa --- a..", "aaa"},
		"Sentinels die with their master": {"aaa --. ..b", "aab"},
		"a Sentinel comes back stale":     {"aaa -bb a..", "abb"},
		"a failover back":                 {"aaa bbb aaa", "aba"},
	} {
		t.Run(name, func(t *testing.T) {
			rounds := strings.Fields(test.rounds)
			w := idleWatch(len(rounds[0]))
			var last string
			var lastTerm context.Context
			for i, round := range rounds {
				recordAnswers(w, round)
				want := test.masters[i : i+1]
				if i > 0 && (lastTerm.Err() != nil) != (want != last) { // even if no client dials
					t.Errorf("after %s, the term of %s has the error %v", round, last, lastTerm.Err())
				}
				addr, term, err := w.master(testenv.Bounded(t))
				if addr != want || err != nil || term.Err() != nil {
					t.Fatalf("after %s: got %q and %v, want %s in a term that lasts", round, addr, err, want)
				}
				last, lastTerm = addr, term
			}
		})
	}
}

func TestFirstChoiceWaitsBrieflyForAMajority(t *testing.T) {
	const soon, late, limit = stragglerWait - time.Millisecond, 10 * stragglerWait, time.Minute
	for name, test := range map[string]struct {
		first, second string
		delay         time.Duration // of the second answers
		want          string
		after         time.Duration
	}{
		"a majority":                      {"aa.", "..b", soon, "a", 0},
		"a stale Sentinel is the fastest": {"a..", ".bb", soon, "b", soon},
		"two stale Sentinels of five":     {"aa...", "..bbb", soon, "b", soon},
		"half of the Sentinels":           {"aa..", "..bb", soon, "a", soon},
		"errors are not a majority":       {"a---...", "....bb.", soon, "b", stragglerWait},
		"the others hang":                 {"a..", ".bb", late, "a", stragglerWait},
		"the others are down":             {"-a-", "...", soon, "a", 0},
		"errors do not start the wait":    {"--.", "..a", late, "a", late},
		"all are down":                    {"---", "aaa", soon, "", 0},
		"all hang":                        {"...", "...", soon, "", limit},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), limit)
				defer cancel()
				w, began := idleWatch(len(test.first)), time.Now()
				recordAnswers(w, test.first)
				defer time.AfterFunc(test.delay, func() { recordAnswers(w, test.second) }).Stop()
				for range 2 { // the second call does not wait again
					addr, _, err := w.master(ctx)
					if addr != test.want || (err != nil) != (addr == "") || time.Since(began) != test.after {
						t.Errorf("got %q and %v after %v, want %q after %v", addr, err, time.Since(began), test.want, test.after)
					}
				}
			})
		})
	}
}

// The timeout also says how long a Sentinel that hangs keeps its vote.
func TestGroupHasTheTimeoutOfItsDialerOrTheDefault(t *testing.T) {
	if set, unset := newGroup().timeout(), new(Group).timeout(); set != time.Hour || unset != dial.DefaultTimeout {
		t.Errorf("got %v and %v", set, unset)
	}
}

func TestFirstChoiceDoesNotPreferTheFastestSentinel(t *testing.T) {
	w := idleWatch(3)
	recordAnswers(w, "..a")
	if w.chosen != "" {
		t.Errorf("the watch has chosen %s before any client has asked", w.chosen)
	}
}

func TestAskGivesAVoteOnlyForAFreshAndCompleteAnswer(t *testing.T) {
	srv, err := server.NewServer("127.0.0.1:0")
	must(t, err)
	defer srv.Close()
	var reply atomic.Value
	must(t, srv.Register("SENTINEL", func(p *server.Peer, _ string, args []string) {
		if !slices.Equal(args, []string{"get-master-addr-by-name", "main"}) {
			p.WriteError("ERR another question")
			return
		}
		p.WriteRaw(reply.Load().(string))
	}))
	g := newGroup(srv.Addr().String())
	s := &sentinel{group: g, addr: g.Sentinels[0]}
	defer s.disconnect()
	requireVote := func(port string) {
		t.Helper()
		reply.Store("*2\r\n+::1\r\n+" + port + "\r\n")
		if got := s.ask(testenv.Bounded(t)); got.err != nil || got.addr != "[::1]:"+port {
			t.Fatalf("got %+v, want port %s", got, port)
		}
	}
	for _, wrong := range []string{"*-1\r\n", "*0\r\n", "*1\r\n+a\r\n", "*3\r\n+a\r\n+1\r\n+2\r\n", "-ERR busy\r\n", "-ERR unknown command\r\n", "-NOAUTH\r\n", ""} {
		requireVote("1")
		requireVote("2")
		reply.Store(wrong)
		if wrong == "" { // the Sentinel hangs
			g.Dialer.Timeout = time.Millisecond
		}
		if got := s.ask(t.Context()); got.err == nil || got.addr != "" || errors.Is(got.err, errNoAnswer) != (wrong == "") {
			t.Errorf("%q: %+v", wrong, got)
		}
		g.Dialer.Timeout = time.Hour
	}
	requireVote("3")
}

func TestEachOpenConnectionKeepsFollowingTheSentinels(t *testing.T) {
	former, promoted := startSilentServer(t), startSilentServer(t)
	addr, setMaster := startSentinel(t, former)
	g := newGroup(addr)
	first, closed, last := mustReach(t, g, former), mustReach(t, g, former), mustReach(t, g, former)
	for range 3 {
		closed.Close()
	}
	setMaster(promoted)
	deadline, _ := testenv.Bounded(t).Deadline()
	for _, conn := range []net.Conn{first, last} {
		conn.SetReadDeadline(deadline)
		_, err := conn.Read(make([]byte, 1))
		testenv.ErrorIs(t, err, net.ErrClosed)
	}
	mustReach(t, g, promoted)
}

func splitURL(t *testing.T, text string) (*Group, *url.URL, error) {
	u, err := url.Parse(text)
	must(t, err)
	return Split(u)
}

func TestSplitGivesEachSentinelOneVoteAndKeepsTheDatabase(t *testing.T) {
	g, plain, err := splitURL(t, "redis://su:sp@B/3?addr=c:1&master_name=m%2B&addr=b:6379&addr=a:1&addr=C:1&username=u&password=p&db=4&replica_only=false")
	must(t, err)
	if !slices.Equal(g.Sentinels, []string{"a:1", "b:6379", "c:1"}) || g.MasterName != "m+" || g.Username != "su" || g.Password != "sp" || g.EmptyHost {
		t.Errorf("%#v", g)
	}
	if plain.User.String() != "u:p" || plain.Path != "/3" || plain.Query().Encode() != "db=4" {
		t.Errorf("the URL of the master is %v", plain)
	}
}

func TestSplitRefusesURLsThatCouldLeadToAnotherServer(t *testing.T) {
	for _, query := range []string{
		"addr=b:1", "master_name=", "master_name=m,n", "master_name=m&password=%zz",
		"master_name=m&addr=b", "master_name=m&addr=b:0", "master_name=m&addr=b:65536", "master_name=m&addr=$B:1",
		"master_name=m&replica_only=true", "master_name=m&replica_only=maybe", "master_name=m&route_by_latency=true",
		"master_name=m&route_randomly=true", "master_name=m&use_disconnected_replicas=true",
	} {
		if _, _, err := splitURL(t, "redis://a:1?"+query); err == nil {
			t.Errorf("%s is accepted", query)
		}
	}
}
