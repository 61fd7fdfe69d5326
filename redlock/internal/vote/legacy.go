package vote

// This file exists only for compatibility with version 0.1 waiters, which do not join the masters'
// wait lists.

// Yielded reports whether a release left the lock free for a version 0.1 waiter.
func (b *Ballot) Yielded() bool { return b.yielded }
