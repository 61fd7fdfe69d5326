package vote

// This file exists only for waiters of version 0.1, which have no place in the masters' list of
// waiting clients. Skip it unless you work on compatibility with that version.

// Yielded reports whether a release has left the lock free for a waiter of version 0.1.
func (b *Ballot) Yielded() bool { return b.yielded }
