package verify

import (
	"errors"
	"strings"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/random"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// This file plays a caller that passes invalid names and options. Each call must fail at once with
// ErrInvalid, and must send nothing to a master, which noteCommand checks.

// badName is the prefix of the lock names in calls with bad input. No master may ever see it.
const badName = "bad input"

// passBadInput makes several invalid calls, and checks that each is refused immediately.
func (r *run) passBadInput(c *call) {
	p, began := c.process, r.Now()
	option := random.OneOf(r, redlock.WithTTL(0), redlock.WithSlots(0), redlock.WithQuorum(len(p.Links)+1),
		redlock.WithMinHold(-1), redlock.WithOwner(""))

	reservedSuffix, tooLong := ":fence", strings.Repeat("x", redlock.MaxNameLen)
	repeatedName, reservedName := badName, badName+" 3"+reservedSuffix

	_, optionErr := p.TryAcquire(r.ctx, badName, option)
	_, nameErr := p.Acquire(r.ctx, badName+random.OneOf(r, reservedSuffix, tooLong))
	_, setErr := p.AcquireAll(r.ctx, []string{badName, badName + " 2", random.OneOf(r, repeatedName, reservedName)})
	_, statusErr := p.Status(r.ctx, badName, redlock.WithShared()) // not an option of Status
	doErr := p.Do(r.ctx, badName, nil)
	revokeErr := p.Revoke(r.ctx, []redlock.Holder{{}}) // not a holder from Status
	_, quorumErr := p.TryAcquire(r.ctx, badName, redlock.WithQuorum(p.QuorumSize()-1))

	for _, err := range []error{quorumErr, optionErr, nameErr, setErr, statusErr, doErr, revokeErr} {
		closed := errors.Is(err, redlock.ErrClosed) && p.closed()
		refused := errors.Is(err, redlock.ErrInvalid) || closed
		r.check(badInput, refused && r.Now() == began, world.AllLocks,
			"bad input returns %v after %v", err, r.Now()-began)
	}
}
