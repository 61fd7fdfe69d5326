package redlock_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testnet"
	"github.com/quorumlock/quorumlock/redlock"
)

// Two clients can hold the same lock if their lists of masters differ so much that their quorums need
// not overlap. These tests cover how a client detects such an incompatible list. They write a list
// with one letter per master, such as "ABC". A lowercase letter is the same master at another address.

// The second client needs three of the masters ABCDE, which grant the lock despite the first holder.
// It gives way unless the numbers would fit, as they do if the first holder's masters are all in ABCDE.
func TestSecondClientReportsTheFirstHoldersMasterList(t *testing.T) {
	c := startMasters(t, 7)
	exclusive, shared, slots := redlock.WithExclusive(), redlock.WithShared(), redlock.WithSlots(2)
	tests := map[string]struct {
		list                  string // the first holder's masters
		quorum                int    // the first holder's quorum
		firstKind, secondKind redlock.Option
	}{
		"one master":    {list: "A", quorum: 1, firstKind: exclusive, secondKind: exclusive},
		"three masters": {list: "ABF", quorum: 3, firstKind: exclusive, secondKind: exclusive},
		"four masters":  {list: "ABFG", quorum: 3, firstKind: exclusive, secondKind: exclusive},
		"reader first":  {list: "A", quorum: 1, firstKind: shared, secondKind: exclusive},
		"reader second": {list: "A", quorum: 1, firstKind: exclusive, secondKind: shared},
		"slots":         {list: "A", quorum: 1, firstKind: slots, secondKind: slots},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			c := c.forTest(t)
			first := c.connectToList(test.list, test.quorum, test.firstKind, redlock.WithOwner("first"))
			firstLock := mustAcquire(t, first.Client, name)
			if name == "slots" {
				mustAcquire(t, first.Client, name)
			}
			second := c.connectToList("ABCDE", 3, test.secondKind)
			eventually(t, "CheckLocks finds the other list", func() bool { return second.seesOtherList(t, name) })

			if numbersFit := len(test.list) > 1; numbersFit {
				secondLock := mustAcquire(t, second.Client, name)
				second.requireReport(t, "first uses lock")
				require.NoError(t, secondLock.Extend(bounded(t)), "a suspicion must not end the lock")
				mustRelease(t, secondLock)
			} else {
				requireGivesWay(t, second.Client, name)
				second.requireReport(t, "first uses lock")
			}

			mustRelease(t, firstLock)
			assert.True(t, second.seesOtherList(t), "the finding must outlast the locks")
		})
	}
}

// Two lists are compatible if every quorum of one overlaps every quorum of the other.
func TestCheckReportsOnlyIncompatibleMasterLists(t *testing.T) {
	c := startMasters(t, 6)
	// Without a lock name, Check scans for locks, but only if scripts can query the ACL (Redis 7).
	canScan := c.direct[0].Eval(bounded(t), "return redis.acl_check_cmd and 1 or 0", nil).Val() == int64(1)
	tests := []struct {
		holder, other             string
		holderQuorum, otherQuorum int
		wantFinding               bool
	}{
		// The masters are the same, in another order or at other addresses.
		{holder: "ABCDE", other: "EDCBA", holderQuorum: 3, otherQuorum: 3, wantFinding: false},
		{holder: "ABCDE", other: "abcde", holderQuorum: 3, otherQuorum: 3, wantFinding: false},

		// The two quorums add up to more than the number of distinct masters, so they must overlap.
		{holder: "A", other: "ABCDE", holderQuorum: 1, otherQuorum: 5, wantFinding: false},
		{holder: "ABCDE", other: "A", holderQuorum: 5, otherQuorum: 1, wantFinding: false},
		{holder: "ABC", other: "abCDE", holderQuorum: 2, otherQuorum: 4, wantFinding: false},
		{holder: "ABCDEF", other: "ABCDF", holderQuorum: 4, otherQuorum: 3, wantFinding: false},

		// There are enough masters for two separate quorums, such as AB and CDE.
		{holder: "ABCDE", other: "A", holderQuorum: 3, otherQuorum: 1, wantFinding: true},
		{holder: "ABC", other: "ABCDE", holderQuorum: 2, otherQuorum: 3, wantFinding: true},
		{holder: "ABCDE", other: "ABCDF", holderQuorum: 3, otherQuorum: 3, wantFinding: true},
	}
	for _, test := range tests {
		t.Run(test.holder+" and "+test.other, func(t *testing.T) {
			c := c.forTest(t)
			l := mustAcquire(t, c.connectToList(test.holder, test.holderQuorum).Client, "lock")
			eventually(t, "all the holder's masters have the key", func() bool {
				return c.held("lock") == len(test.holder)
			})

			other := c.connectToList(test.other, test.otherQuorum)

			assert.Equal(t, test.wantFinding, other.seesOtherList(t, "lock"), "CheckLocks")
			assert.Equal(t, test.wantFinding && canScan, other.seesOtherList(t), "Check")
			assert.False(t, other.seesOtherList(t, "another"), "CheckLocks of another lock")

			mustRelease(t, l)
			c.awaitFree()
		})
	}
}

// A restart can make the same masters at other addresses look like other masters. It cannot explain
// a list whose size is incompatible.
func TestCheckNamesARestartAsACauseOnlyIfAMasterSeemsMissing(t *testing.T) {
	c := startMasters(t, 4)
	tests := map[string]struct {
		holder       string
		holderQuorum int
		wantRestart  bool
	}{
		"another master": {holder: "ABD", holderQuorum: 2, wantRestart: true},
		"another size":   {holder: "A", holderQuorum: 1, wantRestart: false},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			c := c.forTest(t)
			mustAcquire(t, c.connectToList(test.holder, test.holderQuorum).Client, name)
			eventually(t, "all the holder's masters have the key", func() bool {
				return c.held(name) == len(test.holder)
			})

			health, err := c.connectToList("ABC", 2).CheckLocks(bounded(t), name)

			require.NoError(t, err)
			require.Equal(t, []redlock.FindingCode{redlock.FindingOtherList}, findingCodes(health.Findings))
			message := health.Findings[0].Error()
			assert.Equal(t, test.wantRestart, strings.Contains(message, "restart"), message)
		})
	}
}

// A value without a stamp does not identify its client's masters. It may just be left over from a
// failed attempt, so only an extension proves that it has a holder.
func TestHolderReportsAKeyWithoutStampOnlyIfItIsExtended(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 3)
	value := strings.Repeat("ab", 20) // without an owner or a stamp
	c.run("SET left-over "+value+" PX 600", 0)
	c.run("SET lock "+value+" PX 600000", 0)
	client := c.connectToList("ABC", 2)

	// This key on master 0 just expires, so the client reports nothing.
	leftOver := mustAcquire(t, client.Client, "left-over")
	assert.False(t, client.seesOtherList(t, "left-over"), "a key that is left over")
	assert.Empty(t, client.reports, "reports")
	mustRelease(t, leftOver)

	// The test keeps extending the other key, as its holder would.
	l := mustAcquire(t, client.Client, "lock")
	eventually(t, "the trace gets a report", func() bool {
		c.run("PEXPIRE lock 600000", 0)
		return len(client.reports) > 0
	})
	client.requireReport(t, `another client is extending lock "lock"`)
	mustRelease(t, l)
}

// While masters are being added, the operator's settings may be one or two steps ahead of the
// holder's. The holder then has too few keys for the operator's quorum, but must still count as a
// holder.
func TestStatusAndRevokeCountAHolderByItsOwnQuorum(t *testing.T) {
	c := startMasters(t, 5)
	tests := map[string]struct {
		holderList                   string
		holderQuorum, operatorQuorum int
	}{
		"one step ahead of one master":    {holderList: "A", holderQuorum: 1, operatorQuorum: 5},
		"one step ahead of three masters": {holderList: "ABC", holderQuorum: 2, operatorQuorum: 4},
		"two steps ahead":                 {holderList: "A", holderQuorum: 1, operatorQuorum: 3},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			holder := c.forTest(t).connectToList(test.holderList, test.holderQuorum)
			operator := c.forTest(t).connectToList("ABCDE", test.operatorQuorum)
			for i, kind := range []redlock.Option{redlock.WithExclusive(), redlock.WithShared()} {
				l := mustAcquire(t, holder.Client, fmt.Sprint("job", test.operatorQuorum, i), kind)

				status, err := operator.Status(bounded(t), l.Name())
				require.NoError(t, err)

				require.Equal(t, redlock.StateHeld, status.State, "status: %v", status)
				require.Len(t, status.Holders, 1)
				require.Equal(t, l.Token(), status.Holders[0].Token)
				assert.Contains(t, status.String(), "different masters or a different quorum")

				// The revoked holder blocks the lock until it releases it, and only then does Revoke succeed.
				err = operator.Revoke(bounded(t), status.Holders, redlock.WithMaxWait(0))
				requireOnlyError(t, err, redlock.ErrHeld)
				requireOnlyError(t, l.Release(bounded(t)), redlock.ErrLost)
				require.NoError(t, operator.Revoke(bounded(t), status.Holders))
			}
		})
	}
}

// requireGivesWay requires that client does not keep the lock, because of another list of masters.
// The order of the masters' replies decides whether the lock is refused or lost.
func requireGivesWay(t *testing.T, client *redlock.Client, name string, opts ...redlock.Option) {
	t.Helper()
	l, err := client.TryAcquire(bounded(t), name, opts...)
	if err == nil {
		eventually(t, "the lock ends", func() bool { return l.Err() != nil })
		err = l.Err()
		l.Release(bounded(t))
	}
	require.ErrorContains(t, err, "with a quorum of")
}

// A listedClient uses a subset of a cluster's masters, and collects its Trace.OtherList reports.
type listedClient struct {
	*redlock.Client
	reports chan error
}

// connectToList connects to the masters named by letters: "A" is the first master, "B" the second,
// and so on. A lowercase letter stands for the same server at a different address.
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
	require.NoError(c.t, err)
	return listedClient{client, reports}
}

// seesOtherList reports whether CheckLocks finds a client with an incompatible master list.
func (c listedClient) seesOtherList(t *testing.T, names ...string) bool {
	t.Helper()
	health, err := c.CheckLocks(bounded(t), names...)
	require.NoError(t, err)
	return slices.Contains(findingCodes(health.Findings), redlock.FindingOtherList)
}

// requireReport waits for a report of an incompatible master list, which must contain text.
func (c listedClient) requireReport(t *testing.T, text string) {
	t.Helper()
	eventually(t, "the trace gets a report", func() bool { return len(c.reports) > 0 })
	report := <-c.reports
	assertFindingCode(t, report, redlock.FindingOtherList)
	require.ErrorContains(t, report, text)
}
