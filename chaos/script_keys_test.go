package chaos

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A script "blames" a lock by recording a bug, a Mistake, in the history. In the tables, keys lists
// the state of the lock's key on masters A, B, C and so on.

// A keyState describes the lock's key on a fake master.
type keyState int

const (
	noKey    keyState = iota
	longKey           // lasts as long as the client's lease
	shortKey          // expires long before the lease
	noReply           // the master fails to report the key's TTL
)

// keysBackend has one client, which always gets the lock for a minute, and one master for each key.
type keysBackend struct {
	Backend
	BackendClient
	keys []keyState
}

func (b keysBackend) Now() time.Duration                { return 0 }
func (b keysBackend) Client(int) (BackendClient, error) { return b, nil }

func (b keysBackend) Acquire(time.Duration, Point) (*Grant, error) {
	return &Grant{Granted: true, Until: time.Minute}, nil
}

func (b keysBackend) Master(name string) (BackendMaster, error) {
	return keyMaster{key: b.keys[name[0]-'A']}, nil
}

// A keyMaster reports a fixed state of the lock's key.
type keyMaster struct {
	BackendMaster
	key keyState
}

func (m keyMaster) Key() (Key, error) { return Key{Held: m.key != noKey}, nil }

func (m keyMaster) KeyTTL() (time.Duration, error) {
	switch m.key {
	case longKey:
		return time.Minute, nil
	case shortKey:
		return time.Second, nil
	case noReply:
		return 0, errors.New("no reply")
	}
	return 0, nil
}

// scriptWithKeys returns a script that checks an external lock program on a keysBackend.
func scriptWithKeys(keys []keyState) *Script {
	backend := keysBackend{keys: keys}
	scenario := Scenario{TTL: time.Minute, Rule: true}
	scheme := Scheme{Masters: len(keys), Program: "lock"}
	return NewScript(backend, NewRecorder(backend.Now, nil), scenario, scheme, NoGuard)
}

// An orphan is a key that stays on a master although no client holds or requests the lock.
func TestOrphansFindsAKeyOnEachMaster(t *testing.T) {
	tests := []struct {
		name string
		keys []keyState
		want []string
	}{
		{name: "no key", keys: []keyState{noKey}, want: nil},
		{name: "the only master", keys: []keyState{longKey}, want: []string{"A"}},
		{name: "the first master", keys: []keyState{longKey, noKey, noKey, noKey, noKey}, want: []string{"A"}},
		{name: "the last master", keys: []keyState{noKey, noKey, noKey, noKey, longKey}, want: []string{"E"}},
		{
			name: "several masters",
			keys: []keyState{noKey, longKey, longKey, noKey, longKey},
			want: []string{"B", "C", "E"},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := scriptWithKeys(tt.keys)

			const sinceTheStart = 0
			s.Orphans(sinceTheStart)

			require.NoError(t, s.Err())
			var masters []string
			for _, e := range s.recorder.History() {
				if e.Kind == Orphan {
					masters = append(masters, e.Actor)
				}
			}
			assert.Equal(t, tt.want, masters)
		})
	}
}

// ExpectNoQuorum makes an attempt that must be refused, but keysBackend grants every attempt. In an
// external lock program, that is always a bug.
func TestExpectNoQuorumBlamesAGrantOnAnyNumberOfMasters(t *testing.T) {
	for _, masters := range []int{1, 2, 5} {
		t.Run(fmt.Sprintf("%d masters", masters), func(t *testing.T) {
			s := scriptWithKeys(slices.Repeat([]keyState{noKey}, masters))

			s.Client(1).ExpectNoQuorum()

			assert.Equal(t, &grantsWithoutMajority, s.recorder.History().Mistake(), "script error: %v", s.Err())
		})
	}
}

// With three of five masters down, no grant can be correct, so a built-in lock is blamed too. If
// the grant only failed the step, the run would be retried, and the retry could pass.
func TestExpectNoQuorumBlamesABuiltInLockWhileAMajorityIsDown(t *testing.T) {
	s := scriptWithKeys(slices.Repeat([]keyState{noKey}, 5))
	s.program = false // a built-in lock
	s.down = map[string]bool{"A": true, "B": true, "C": true}

	s.Client(1).ExpectNoQuorum()

	require.NoError(t, s.Err())
	assert.Equal(t, &grantsWithoutMajority, s.recorder.History().Mistake())
}

// A grant promises that no other client gets the lock during the lease. The promise is broken if a
// majority of the masters will be without the key before the lease expires.
func TestJudgePromisesBlamesALockThatAQuorumWouldGrantTooSoon(t *testing.T) {
	tests := []struct {
		name string
		keys []keyState
		want *Mistake
	}{
		{name: "the only key lasts", keys: []keyState{longKey}},
		{name: "the only key expires early", keys: []keyState{shortKey}, want: &BreaksPromise},
		{name: "a minority expires early", keys: []keyState{longKey, longKey, longKey, shortKey, shortKey}},
		{
			name: "the last three expire early",
			keys: []keyState{longKey, longKey, shortKey, shortKey, shortKey},
			want: &BreaksPromise,
		},
		{
			name: "the first three expire early",
			keys: []keyState{shortKey, shortKey, shortKey, longKey, longKey},
			want: &BreaksPromise,
		},
		{name: "a majority has no key", keys: []keyState{longKey, longKey, noKey, noKey, noKey}, want: &BreaksPromise},
		// Another client would need four of the six masters.
		{name: "three of six expire early", keys: []keyState{longKey, longKey, longKey, shortKey, shortKey, shortKey}},
		{
			name: "four of six expire early",
			keys: []keyState{longKey, longKey, shortKey, shortKey, shortKey, shortKey},
			want: &BreaksPromise,
		},
		{name: "a silent master may keep its key", keys: []keyState{longKey, longKey, shortKey, shortKey, noReply}},
		// If no master reports a TTL, the lock may use keys that never expire, so it is not blamed.
		{name: "no key has a TTL", keys: []keyState{noKey, noKey, noKey, noKey, noKey}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := scriptWithKeys(tt.keys)
			s.Client(1).Acquire()

			s.JudgePromises()

			require.NoError(t, s.Err())
			assert.Equal(t, tt.want, s.recorder.History().Mistake())
		})
	}
}
