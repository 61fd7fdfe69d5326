package shapes

import (
	. "github.com/quorumlock/quorumlock/redlock/redlocktest"
)

var _ = Locks.Acquire
var _ = Locks.AcquireAll
var _ = Locks.Check
var _ = Locks.CheckLocks
var _ = Locks.Close
var _ = Locks.Do
var _ = Locks.Initialize
var _ = Locks.Lead
var _ = Locks.Names
var _ = Locks.Revoke
var _ = Locks.Status
var _ = Locks.TryAcquire
