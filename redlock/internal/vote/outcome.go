package vote

// An Outcome is the result of a call. Package redlock has an error for each failure.
type Outcome uint8

const (
	NoQuorum Outcome = iota // too few masters answered
	Busy                    // another client has the lock, or competes for it
	Expired                 // too few masters still have the key
	Lost                    // another client has taken the lock on a quorum
	Success
)

// Refusal returns why an acquire or a confirmation has failed. Unless a quorum has answered, the
// reason is NoQuorum, because fewer masters cannot tell whether the lock is held.
func Refusal(b *Ballot) Outcome {
	switch {
	case !b.Quorate():
		return NoQuorum
	case b.held > 0 || b.elsewhere > 0:
		return Busy
	case b.gone > 0:
		return Expired
	}
	return NoQuorum
}

// Extension returns the outcome of an extension, and whether the lease must end at once. Only a won
// ballot prolongs the lease. If a quorum lacks the holder's key, the lease ends at once, because
// another client may have the lock (exclusion.md, "The claim").
//
// The lease also ends as soon as a single master reports a revocation. Otherwise the holder's
// repairs could win a quorum back (exclusion.md, "With a revocation").
func Extension(b *Ballot) (outcome Outcome, endsLease bool) {
	if b.Revoked() {
		return Lost, true
	}
	switch withoutKey := b.held + b.gone; {
	case b.Won():
		return Success, false
	case b.held >= b.need:
		return Lost, true
	case withoutKey >= b.need:
		return Expired, true
	case b.blocks(withoutKey):
		return Expired, false
	}
	return NoQuorum, false
}

// Release returns the outcome of a release. repeated says that the client has sent this release
// before. The earlier request may have deleted the key and lost only its reply. So for a repeated
// release, a master also counts as a success if it has no key, or the key of another client.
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
	case deleted+b.unanswered() >= b.need: // the client repeats the release for these masters
		return Success
	}
	return Expired
}

// RollbackWakes reports whether the release that follows a failed acquire must wake a waiter.
// Usually it must, because a waiter may have seen the attempt's keys on a quorum, and gone to
// sleep.
//
// There are two exceptions. Other clients may have so many masters that the attempt never had a
// quorum. Or the caller has not canceled, and goes on competing for the lock.
func RollbackWakes(b *Ballot, canceled bool) bool {
	if b.blocks(b.held) {
		return false
	}
	undecided := b.Contested() && b.Pending() > 0 && !b.Won() && !b.TimedOut
	contestGoesOn := undecided && !canceled
	return !contestGoesOn
}
