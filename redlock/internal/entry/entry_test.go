package entry_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/entry"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
)

const ttl = 10 * time.Second

var key = entry.Key{Name: "lock", Owner: "web", TTL: ttl}

// join returns a reader whose attempt is in progress. value is used only if the reader needs a new entry.
func join(table *entry.Table, value string) *entry.Ref { return new(table.Join(key, value)) }

// hold returns a reader that has been granted the lock.
func hold(t *testing.T, table *entry.Table, value string) *entry.Ref {
	reader := join(table, value)
	require.True(t, reader.MayStart())
	return reader
}

func accept(token int64) vote.Step { return vote.Step{Action: vote.Accept, Token: token} }

func TestJoinSharesAnEntryOnlyWithTheSameKey(t *testing.T) {
	table := new(entry.Table)
	first := join(table, "first")

	for _, other := range []entry.Key{
		{Name: "other", Owner: "web", TTL: ttl},
		{Name: "lock", Owner: "other", TTL: ttl},
		{Name: "lock", Owner: "web", TTL: time.Hour},
	} {
		reader := table.Join(other, "new")
		assert.Equal(t, "new", reader.Value(), "%+v", other)
	}
	assert.False(t, first.WasShared())

	assert.Equal(t, "first", join(table, "new").Value())
	assert.True(t, first.WasShared())
}

func TestLeaveEndsTheEntryOnlyWithItsLastReader(t *testing.T) {
	table := new(entry.Table)
	first, last := hold(t, table, "first"), hold(t, table, "unused")

	for range 2 { // a repeated call must not count as the other reader's
		ended, _ := first.Leave()
		assert.False(t, ended)
		assert.Equal(t, 1, table.Len())
	}

	ended, _ := last.Leave()
	assert.True(t, ended)
	assert.Equal(t, "new", join(table, "new").Value(), "a released entry must not be used again")
}

// Otherwise a chain of overlapping failed attempts could delay the entry's release forever.
func TestLeaveClosesAnEntryWithoutHoldersUntilTheNextGrant(t *testing.T) {
	table := new(entry.Table)
	failed, pending := join(table, "first"), join(table, "unused")

	failed.Leave()
	assert.Zero(t, table.Len())

	require.True(t, pending.MayStart())
	assert.Equal(t, "first", join(table, "new").Value())
}

func TestRetireClosesOnlyTheReadersOwnEntry(t *testing.T) {
	table := new(entry.Table)
	old := hold(t, table, "old")

	old.Retire()
	assert.Equal(t, "new", join(table, "new").Value())

	old.Retire()
	assert.Equal(t, "new", join(table, "newer").Value())
}

func TestPostponeLeavesARetryToTheLastReader(t *testing.T) {
	table := new(entry.Table)
	first, last := hold(t, table, "first"), hold(t, table, "unused")
	first.Leave()

	assert.True(t, first.Postpone([]int{0, 4}))
	assert.True(t, first.Postpone([]int{4, 2}))
	_, postponed := last.Leave()

	assert.ElementsMatch(t, []int{0, 2, 4}, postponed)
	assert.False(t, first.Postpone([]int{1}), "the entry is no longer in use")
}

func TestPermitGivesAllReadersOfAnEntryOneToken(t *testing.T) {
	table := new(entry.Table)
	first, second := join(table, "first"), join(table, "unused")
	require.Equal(t, accept(7), first.Permit(accept(7)))

	assert.Equal(t, vote.Fail, second.Permit(accept(8)).Action)
	assert.True(t, second.Overruled())

	assert.Equal(t, accept(7), second.Permit(accept(7)))
	assert.False(t, second.Overruled())
}

func TestBeginRoundOnlyJoinsOnceTheEntryHasAToken(t *testing.T) {
	table, c := new(entry.Table), clock.NewVirtual(time.Now())
	first, second := join(table, "first"), join(table, "unused")

	assert.False(t, second.BeginRound(c, ttl, func() {}))
	first.Permit(accept(7))
	assert.True(t, second.BeginRound(c, ttl, func() {}))
}

func TestReaderExpiresOneTTLAfterItsFirstRoundAndAfterEachRenewal(t *testing.T) {
	reader, c := join(new(entry.Table), "first"), clock.NewVirtual(time.Now())
	start := c.Now()
	var expiries []time.Duration
	expire := func() { expiries = append(expiries, c.Now().Since(start)) }

	reader.BeginRound(c, ttl, expire)
	c.Advance(time.Second)
	reader.BeginRound(c, ttl, expire)
	c.Advance(2*ttl - time.Second)
	reader.Renew(c, ttl, expire)
	c.Advance(2 * ttl)

	assert.Equal(t, []time.Duration{ttl, 3 * ttl}, expiries)
}

func TestReaderDoesNotExpireAfterItHasLeft(t *testing.T) {
	reader, c := join(new(entry.Table), "first"), clock.NewVirtual(time.Now())
	expire := func() { t.Error("the reader expired") }
	reader.BeginRound(c, ttl, expire)

	reader.Leave()

	reader.BeginRound(c, ttl, expire)
	reader.Renew(c, ttl, expire)
	c.Advance(2 * ttl)
}

func TestRemoveUnlessGrantedPreventsALateLeaseButKeepsAHolder(t *testing.T) {
	table := new(entry.Table)
	holder, late := hold(t, table, "first"), join(table, "unused")

	assert.True(t, holder.RemoveUnlessGranted())
	assert.False(t, late.RemoveUnlessGranted())

	assert.False(t, late.MayStart())
	assert.Equal(t, 1, table.Len(), "the holder's entry must stay open")
}
