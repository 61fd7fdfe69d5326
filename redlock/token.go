package redlock

// A Token is a fencing token: a positive number that increases with each grant of the same lock.
// The holder sends it with every operation on the protected resource, and the resource refuses any
// token below the largest it has seen (Kleppmann, "Making the lock safe with fencing").
//
// Tokens come from a 64-bit counter. Each successful attempt advances the counter, usually to the masters'
// current time in microseconds, so that tokens are likely to keep increasing even after data loss.
// Programs must not treat a token as a timestamp, because it can be far ahead of every clock. The
// only exception is the coarse cleanup of old rows in a token table.
type Token = int64
