package redlock_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv/testnet"
	"github.com/quorumlock/quorumlock/redlock"
)

// A listedClient has some masters of a cluster, and the reports of its trace.
type listedClient struct {
	*redlock.Client
	reports chan error
}

// connectToList connects to the masters with these letters. A small letter is another address of the same server.
func (c *cluster) connectToList(letters string, quorum int, opts ...redlock.Option) listedClient {
	var urls []string
	for _, letter := range letters {
		if letter >= 'a' {
			urls = append(urls, "redis://"+testnet.Serve(c.t, testnet.RelayTo(c.addrs()[letter-'a'])))
		} else {
			urls = append(urls, c.urls("")[letter-'A'])
		}
	}
	reports := make(chan error, 100)
	trace := &redlock.Trace{OtherList: func(_ string, err error) { reports <- err }}
	client, err := connect(c.t, urls, append(opts, redlock.WithQuorum(quorum), redlock.WithTrace(trace))...)
	must(c.t, err)
	return listedClient{client, reports}
}

func (c listedClient) seesOtherList(t *testing.T, names ...string) bool {
	health, err := c.CheckLocks(bounded(t), names...)
	must(t, err)
	return slices.Contains(codes(health.Findings), redlock.FindingOtherList)
}

func (c listedClient) requireReport(t *testing.T, text string) {
	t.Helper()
	eventually(t, "the trace gets a report", func() bool { return len(c.reports) > 0 })
	report := <-c.reports
	mustFind(t, report, report, redlock.FindingOtherList)
	mustMention(t, report, text)
}

func TestSecondHolderReportsTheFirstHoldersMasterList(t *testing.T) {
	c := startMasters(t, 7)
	for name, test := range map[string]struct {
		first      string
		quorum     int
		kind, then redlock.Option
	}{
		"one master":    {"A", 1, redlock.WithExclusive(), redlock.WithExclusive()},
		"other masters": {"ABF", 3, redlock.WithExclusive(), redlock.WithExclusive()},
		"as many":       {"ABFG", 3, redlock.WithExclusive(), redlock.WithExclusive()},
		"a reader":      {"A", 1, redlock.WithShared(), redlock.WithExclusive()},
		"then a reader": {"A", 1, redlock.WithExclusive(), redlock.WithShared()},
		"slots":         {"A", 1, redlock.WithSlots(2), redlock.WithSlots(2)},
	} {
		t.Run(name, func(t *testing.T) {
			c := c.in(t)
			first := mustAcquire(t, c.connectToList(test.first, test.quorum, test.kind, redlock.WithOwner("first")).Client, name)
			second := c.connectToList("ABCDE", 3, test.then)
			eventually(t, "CheckLocks finds it", func() bool { return second.seesOtherList(t, name) })
			l := mustAcquire(t, second.Client, name)
			second.requireReport(t, "first uses lock")
			mustRelease(t, l)
			mustRelease(t, first)
			mustEqual(t, "Check remembers it", second.seesOtherList(t), true)
		})
	}
}

func TestCheckReportsOnlyIncompatibleMasterLists(t *testing.T) {
	c := startMasters(t, 6)
	searches := c.direct[0].Eval(bounded(t), "return redis.acl_check_cmd and 1 or 0", nil).Val() == int64(1)
	for _, test := range []struct {
		holder, other             string
		holderQuorum, otherQuorum int
		fit                       bool
	}{
		{"ABCDE", "EDCBA", 3, 3, true},
		{"ABCDE", "abcde", 3, 3, true},
		{"A", "ABCDE", 1, 5, true},
		{"ABCDE", "A", 5, 1, true},
		{"ABC", "abCDE", 2, 4, true},
		{"ABCDEF", "ABCDF", 4, 3, true},
		{"ABCDE", "A", 3, 1, false},
		{"ABC", "ABCDE", 2, 3, false},
		{"ABCDE", "ABCDF", 3, 3, false},
	} {
		t.Run(test.holder+" and "+test.other, func(t *testing.T) {
			c := c.in(t)
			l := mustAcquire(t, c.connectToList(test.holder, test.holderQuorum).Client, "lock")
			eventually(t, "all its masters have the key", func() bool { return c.held("lock") == len(test.holder) })
			other := c.connectToList(test.other, test.otherQuorum)
			mustEqual(t, "CheckLocks", other.seesOtherList(t, "lock"), !test.fit)
			mustEqual(t, "Check", other.seesOtherList(t), !test.fit && searches)
			mustEqual(t, "CheckLocks of another lock", other.seesOtherList(t, "another"), false)
			mustRelease(t, l)
			c.awaitFree()
		})
	}
}

func TestHolderReportsAKeyWithoutStampOnlyIfItIsExtended(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 3)
	value := strings.Repeat("ab", 20) // as version 0.1 writes it
	c.run("SET left-over "+value+" PX 600", 0)
	c.run("SET lock "+value+" PX 600000", 0)
	client := c.connectToList("ABC", 2)
	leftOver := mustAcquire(t, client.Client, "left-over")
	mustEqual(t, "a key that is left over", client.seesOtherList(t, "left-over"), false)
	mustEqual(t, "reports", len(client.reports), 0)
	mustRelease(t, leftOver)

	l := mustAcquire(t, client.Client, "lock")
	eventually(t, "the trace gets a report", func() bool {
		c.run("PEXPIRE lock 600000", 0)
		return len(client.reports) > 0
	})
	client.requireReport(t, `another client is extending lock "lock"`)
	mustRelease(t, l)
}

// During a change of the masters, the operator's settings may be a step ahead of the holder's, or even two.
func TestStatusAndRevokeCountAHolderByItsOwnQuorum(t *testing.T) {
	c := startMasters(t, 5)
	for _, tc := range []struct {
		letters          string
		quorum, operator int
	}{{"A", 1, 5}, {"ABC", 2, 4}, {"A", 1, 3}} {
		holder, operator := c.connectToList(tc.letters, tc.quorum), c.connectToList("ABCDE", tc.operator)
		for i, kind := range []redlock.Option{redlock.WithExclusive(), redlock.WithShared()} {
			l := mustAcquire(t, holder.Client, fmt.Sprint("job", tc.operator, i), kind)
			status, err := operator.Status(bounded(t), l.Name())
			must(t, err)
			if status.State != redlock.StateHeld || len(status.Holders) != 1 || status.Holders[0].Token != l.Token() {
				t.Fatalf("%+v: %v; holders: %v", tc, status, status.Holders)
			}
			if !strings.Contains(status.String(), "different masters or a different quorum") {
				t.Errorf("%+v: %v", tc, status)
			}
			requireOnlyError(t, operator.Revoke(bounded(t), status.Holders, redlock.WithMaxWait(0)), redlock.ErrHeld)
			requireOnlyError(t, l.Release(bounded(t)), redlock.ErrLost)
			must(t, operator.Revoke(bounded(t), status.Holders))
		}
	}
}
