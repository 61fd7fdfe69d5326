package inspect_test

import (
	"errors"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock/internal/inspect"
	"github.com/quorumlock/quorumlock/redlock/internal/link"
)

const timeout = time.Second

// A master is an in-memory master whose replies a test can change.
type master struct {
	fake.Link
	clockError time.Duration

	// denies, if not nil, selects the requests that the Redis user has no permission for.
	denies func(*transport.Request) bool

	requests []transport.Request
}

// A noPermission is an error that a server has sent, as opposed to a failure to reach the server.
type noPermission struct{}

func (noPermission) Error() string { return "NOPERM" }
func (noPermission) RedisError()   {}

func newMasters() (masters []*master) {
	for i := range 3 {
		m := new(master)
		m.Master = fake.New(i, new(sync.Mutex), func() time.Time { return time.Now().Add(m.clockError) })
		m.Clock = clock.Runtime()
		m.Run = func(r *transport.Request) transport.Reply {
			m.requests = append(m.requests, *r)
			if m.denies != nil && m.denies(r) {
				return transport.Reply{Err: noPermission{}}
			}
			return m.Master.Run(r)
		}
		masters = append(masters, m)
	}
	return masters
}

func (m *master) set(key, value string) { m.Master.Store("lock").Do(time.Now(), "SET", key, value) }

// read runs q for "lock". It must be called in a synctest bubble.
func read(t *testing.T, masters []*master, q inspect.Query) *inspect.Snapshot {
	var links []transport.Master
	for _, m := range masters {
		links = append(links, m)
	}
	l := link.New(links, clock.Runtime())
	defer l.Close(0)
	q.Name, q.Quorum, q.Timeout = "lock", 2, timeout
	return inspect.Read(t.Context(), l, q)
}

func TestReadReturnsEachMastersKeysAndWritesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		masters, key := newMasters(), transport.SlotKey("lock", 1)
		masters[2].set(key, "holder")
		masters[2].set(transport.CounterKey(key), "7")
		masters[2].set(transport.TokenKey(key), "6 holder")
		masters[2].set(transport.WaitersKey("lock"), "waiter")

		s := read(t, masters, inspect.Query{Slots: 2})

		keys := s.Keys(2, 1)
		assert.Equal(t, "holder", keys.Lock.Holder)
		assert.Equal(t, "7", keys.Counter.Holder)
		assert.Equal(t, "6 holder", keys.Token.Holder)
		assert.Equal(t, "waiter", keys.Waiters.Holder)
		assert.Equal(t, transport.Gone, s.Keys(2, 0).Lock.Status, "another slot")
		assert.Equal(t, transport.Gone, s.Keys(0, 1).Lock.Status, "another master")
		for _, r := range masters[2].requests {
			assert.Equal(t, transport.OpLook, r.Op)
		}
	})
}

func TestReadFindsTheLastSlotInUse(t *testing.T) {
	tests := map[string]struct {
		query     inspect.Query
		noScripts bool
		want      int
	}{
		"without a scan":            {query: inspect.Query{Slots: 2}, want: 2},
		"with a scan":               {query: inspect.Query{Slots: 1, ScanSlots: 64}, want: 6},
		"below the given slots":     {query: inspect.Query{Slots: 8, ScanSlots: 64}, want: 8},
		"if the user may only read": {query: inspect.Query{Slots: 1, ScanSlots: 64}, noScripts: true, want: 6},
	}
	for name, test := range tests {
		synctest.Test(t, func(t *testing.T) {
			masters := newMasters()
			masters[1].set(transport.SlotKey("lock", 5), "holder")
			for _, m := range masters {
				m.denies = func(r *transport.Request) bool { return test.noScripts && r.Value == "" }
			}

			assert.Equal(t, test.want, read(t, masters, test.query).Slots, name)
		})
	}
}

// A master records every denied command in its ACL LOG.
func TestReadStopsScanningAtDeniedSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		masters := newMasters()
		for _, m := range masters {
			m.denies = func(*transport.Request) bool { return true }
		}

		s := read(t, masters, inspect.Query{Slots: 1, ScanSlots: 64})

		assert.Len(t, masters[0].requests, 1+2*3+4, "the scan, two keys for slots 1 to 3, and the keys of slot 0")
		assert.NoError(t, s.Down[0], "a master that denies a request has replied")
	})
}

// The scan and the read are two round trips.
func TestReadWaitsForASilentMasterOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		masters, start := newMasters(), time.Now()
		masters[2].Route = func(time.Duration) fake.Trip { return fake.Trip{There: clock.Forever} }

		s := read(t, masters, inspect.Query{Slots: 1, ScanSlots: 64})

		assert.Equal(t, timeout, time.Since(start))
		assert.ErrorIs(t, s.Down[2], os.ErrDeadlineExceeded)
		assert.NoError(t, s.Keys(1, 0).Lock.Err)
	})
}

func TestReadSkipsAMasterThatIsKnownToBeDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		masters, errDown := newMasters(), errors.New("down")

		s := read(t, masters, inspect.Query{Slots: 1, Down: []error{nil, errDown, nil}})

		assert.Empty(t, masters[1].requests)
		assert.ErrorIs(t, s.Keys(1, 0).Lock.Err, errDown)
	})
}

func TestReadTakesTheMedianOfTheMastersClocks(t *testing.T) {
	const stopped = -1
	tests := map[string]struct {
		clockErrors []time.Duration
		want        time.Duration
	}{
		"three masters":                    {[]time.Duration{time.Hour, -time.Hour, time.Minute}, time.Minute},
		"the client breaks a tie upward":   {[]time.Duration{-time.Hour, -time.Minute, stopped}, -time.Minute},
		"the client breaks a tie downward": {[]time.Duration{time.Hour, time.Minute, stopped}, time.Minute},
		"only the client":                  {[]time.Duration{stopped, stopped, stopped}, 0},
	}
	for name, test := range tests {
		synctest.Test(t, func(t *testing.T) {
			masters := newMasters()
			for i, m := range masters {
				if m.clockError = test.clockErrors[i]; m.clockError == stopped {
					m.Master.Stop()
				}
			}

			assert.Equal(t, test.want, time.Until(read(t, masters, inspect.Query{Slots: 1}).Time), name)
		})
	}
}
