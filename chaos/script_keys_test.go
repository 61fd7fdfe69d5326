package chaos

import (
	"errors"
	"testing"
	"time"
)

// keysBackend has one client, which gets the lock for a minute. Each letter of keys stands for one master, which keeps the key for
// Long enough, for too Short a time, has No key, or Fails.
type keysBackend struct {
	Backend
	BackendClient
	keys string
}

func (b keysBackend) Now() time.Duration                { return 0 }
func (b keysBackend) Client(int) (BackendClient, error) { return b, nil }

func (b keysBackend) Acquire(time.Duration, Point) (*Grant, error) {
	return &Grant{Granted: true, Until: time.Minute}, nil
}

func (b keysBackend) Master(name string) (BackendMaster, error) {
	return keyMaster{key: b.keys[name[0]-'A']}, nil
}

type keyMaster struct {
	BackendMaster
	key byte
}

func (m keyMaster) Key() (Key, error) { return Key{Held: m.key != 'N'}, nil }

func (m keyMaster) KeyTTL() (time.Duration, error) {
	if m.key == 'F' {
		return 0, errors.New("no reply")
	}
	return map[byte]time.Duration{'L': time.Minute, 'S': time.Second}[m.key], nil
}

// scriptWithKeys returns a rule for a lock program on a keysBackend.
func scriptWithKeys(keys string) *Script {
	b := keysBackend{keys: keys}
	return NewScript(b, NewRecorder(b.Now, nil), Scenario{TTL: time.Minute, Rule: true}, Scheme{Masters: len(keys), Program: "lock"}, NoGuard)
}

func TestOrphansFindsAKeyOnEachMaster(t *testing.T) {
	for keys, want := range map[string]string{"N": "", "L": "A", "LNNNN": "A", "NNNNL": "E", "NLLNL": "BCE"} {
		s := scriptWithKeys(keys)
		s.Orphans(0)
		got := ""
		for _, e := range s.recorder.History() {
			if e.Kind == Orphan {
				got += e.Actor
			}
		}
		if got != want || s.Err() != nil {
			t.Errorf("%s: got orphans on %q and the error %v, want orphans on %q", keys, got, s.Err(), want)
		}
	}
}

func TestExpectNoQuorumBlamesAGrantOnAnyNumberOfMasters(t *testing.T) {
	for _, keys := range []string{"N", "NN", "NNNNN"} {
		s := scriptWithKeys(keys)
		s.Client(1).ExpectNoQuorum()
		if got := s.recorder.History().Mistake(); got == nil || *got != grantsWithoutMajority {
			t.Errorf("%s: got the mistake %v and the error %v", keys, got, s.Err())
		}
	}
}

// A failed step would be retried, and the retry could pass.
func TestExpectNoQuorumBlamesABuiltInLockWhileAMajorityIsDown(t *testing.T) {
	s := scriptWithKeys("NNNNN")
	s.program, s.down = false, map[string]bool{"A": true, "B": true, "C": true}
	s.Client(1).ExpectNoQuorum()
	if got := s.recorder.History().Mistake(); got == nil || *got != grantsWithoutMajority || s.Err() != nil {
		t.Errorf("got the mistake %v and the error %v", got, s.Err())
	}
}

func TestJudgePromisesBlamesALockThatAQuorumWouldGrantTooSoon(t *testing.T) {
	for keys, want := range map[string]bool{
		"L": false, "S": true,
		"LLLSS": false, "LLSSS": true, "SSSLL": true, "LLNNN": true,
		"LLLSSS": false, "LLSSSS": true,
		"LLSSF": false, // the master that fails may keep the key
		"NNNNN": false, // the keys may have no expiry
	} {
		s := scriptWithKeys(keys)
		s.Client(1).Acquire()
		s.JudgePromises()
		mistake := s.recorder.History().Mistake()
		if blamed := mistake != nil; blamed != want || blamed && *mistake != BreaksPromise || s.Err() != nil {
			t.Errorf("%s: got the mistake %v and the error %v, want a broken promise: %t", keys, mistake, s.Err(), want)
		}
	}
}
