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

// Refusal returns why an acquire or a confirmation has failed. Fewer masters than a quorum say nothing about the lock.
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

// Extension returns the outcome of an extension. If another client may have the lock, the lease must end at once. So it must if
// one master says that the lock is revoked, because repairs could otherwise win a quorum back.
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

// Release returns the outcome of a release. If it is repeated, an earlier one may have deleted the key, and its reply was lost. So a master
// then counts even if its key is gone, or if another client has the lock there by now.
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

// RollbackWakes reports whether the rollback of a failed acquire must wake a waiter, which may have seen its keys on a quorum.
func RollbackWakes(b *Ballot, canceled bool) bool {
	if b.blocks(b.held) {
		return false
	}
	undecided := b.Contested() && b.Pending() > 0 && !b.Won() && !b.TimedOut
	contestGoesOn := undecided && !canceled
	return !contestGoesOn
}
