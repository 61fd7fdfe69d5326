package chaos

// These steps make a master lose keys, or refuse to store them.

// Flush runs FLUSHALL on a master. The step fails unless that removes the lock's key.
func (s *Script) Flush(master string) {
	s.losingKey(master, began(FaultDataLoss, "flush"), "runs FLUSHALL", BackendMaster.Flush)
}

// PowerLoss restarts a master, discarding any data not yet on disk. The step fails unless that
// removes the lock's key.
func (s *Script) PowerLoss(master string) {
	s.losingKey(master, began(FaultDataLoss, "power-loss"), "loses power and restarts", BackendMaster.PowerLoss)
}

// RestoreOldBackup is like [Script.Restart], but the master loses its data even if it has an
// append-only file, as when it is restored from a backup that is older than every key. It loads a
// file, so its clients see no sign of the loss.
func (s *Script) RestoreOldBackup(master string) {
	s.down[master] = true
	const what = "is killed and restored from an old backup"
	s.onMaster(master, began(FaultKill, "kill"), what, func(m BackendMaster) (string, error) {
		proof, err := m.Flush()
		if err == nil {
			_, err = m.Kill()
		}
		return proof, err
	})
	s.Start(master)
}

// Evict makes the given masters run out of memory and evict the lock's key.
func (s *Script) Evict(masters ...string) {
	for _, m := range masters {
		s.showsLoss[m] = true
		s.onMaster(m, began(FaultDataLoss, "evict"), "evicts keys", BackendMaster.Evict)
	}
}

// A KeyDroppingMaster is a [BackendMaster] that can delete the lock's key before it expires.
type KeyDroppingMaster interface {
	DropKey() (proof string, err error) // deletes the keys that [ExpiringMaster] reports on
}

// DropKey deletes the lock's key from the given masters, as if it had been set there first and had
// already expired.
func (s *Script) DropKey(masters ...string) {
	for _, name := range masters {
		s.onMaster(name, began(FaultDataLoss, "drop-key"), "loses the lock's key", func(m BackendMaster) (string, error) {
			dropping, ok := m.(KeyDroppingMaster)
			if !ok {
				return "", errRealOnly
			}
			return dropping.DropKey()
		})
	}
}

// A failingMaster is a [BackendMaster] that can be made to reject all writes.
type failingMaster interface {
	FailWrites(fail bool) (proof string, err error)
}

// FailWrites makes the given masters reject all writes or, if fail is false, accept them again.
func (s *Script) FailWrites(fail bool, masters ...string) {
	event, what := ended, "accepts writes again"
	if fail {
		event, what = began, "rejects every write with an error"
	}
	for _, name := range masters {
		s.failsWrites[name] = fail
		s.onMaster(name, event(FaultPartition, "fail-writes"), what, func(m BackendMaster) (string, error) {
			failing, ok := m.(failingMaster)
			if !ok {
				return "", errRealOnly
			}
			return failing.FailWrites(fail)
		})
	}
}
