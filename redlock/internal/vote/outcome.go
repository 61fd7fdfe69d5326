package vote

// An Outcome is the result of a lock operation. Package redlock maps each failure to an error.
type Outcome uint8

const (
	NoQuorum Outcome = iota // too few masters answered
	Busy                    // another client holds the lock or is competing for it
	Expired                 // too few masters still have the key
	Lost                    // another client has taken the lock on a quorum
	Success
)

// Refusal returns the reason an acquire or confirmation failed. Unless a quorum answered, the
// reason is always NoQuorum, because there are too few replies to tell whether the lock is held.
func Refusal(b *Ballot) Outcome {
	switch {
	case !b.Quorate():
		return NoQuorum
	case b.held > 0 || b.elsewhere > 0 || b.vetoed:
		return Busy
	case b.gone > 0:
		return Expired
	}
	return NoQuorum
}

// Extension returns the outcome of an extension and reports whether the lease must be invalidated
// immediately. The lease is extended only if the ballot is won. It is invalidated if the holder's
// key is missing from a quorum, because another client may then hold the lock (exclusion.md, "The
// claim").
//
// It is also invalidated as soon as any master reports a revocation; otherwise the holder's
// repairs, which set its key on masters that lack it, could win back a quorum (exclusion.md, "With
// a revocation").
func Extension(b *Ballot) (outcome Outcome, endsLease bool) {
	if b.Revoked() {
		return Lost, true
	}
	switch withoutKey := b.held + b.gone; {
	case b.Won():
		return Success, false
	case b.held >= b.need:
		return Lost, true
	case b.KeyIsMissing():
		return Expired, true
	case b.blocks(withoutKey):
		return Expired, false
	}
	return NoQuorum, false
}

// Release returns the outcome of a release. If repeated is true, the client has sent this release
// before, and the earlier request may have deleted the key even though its reply was lost. In that
// case a master with no key, or with another client's key, also counts as a success.
//
// A release that falls short of a quorum still succeeds if a quorum can answer and the unanswered
// masters could make up the difference.
func Release(b *Ballot, repeated bool) Outcome {
	deleted := b.Yes()
	if repeated {
		deleted += b.gone + b.held
	}
	switch {
	case deleted >= b.need:
		return Success
	case b.held >= b.need:
		return Lost
	case b.Unreachable():
		return NoQuorum
	case deleted+b.unanswered() >= b.need: // the client retries on the unanswered masters
		return Success
	}
	return Expired
}

// RollbackWakes reports whether the release that rolls back a failed acquire must wake a waiter.
// Usually it must, because a waiter may have seen the attempt's keys on a quorum and gone to sleep.
//
// The exceptions are when other clients hold so many masters that the attempt cannot have had a
// quorum, and when the caller has not canceled and is still competing for the lock. Nor does a
// vetoed attempt wake anyone, or the waiters would hand the lock to each other without end.
func RollbackWakes(b *Ballot, canceled bool) bool {
	if b.blocks(b.held) || b.vetoed {
		return false
	}
	undecided := b.Contested() && b.Pending() > 0 && !b.Won() && !b.TimedOut
	stillCompeting := undecided && !canceled
	return !stillCompeting
}
