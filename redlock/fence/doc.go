// Package fence lets a resource check fencing tokens. A guard refuses stale tokens: those below the largest it has seen.
//
// A lock can expire or be lost while its holder is paused. The holder then resumes, and may overwrite the next holder's work. The resource
// prevents this by recording the largest token it has seen and refusing smaller ones (Kleppmann, "Making the lock safe with fencing").
// There are six kinds of guards:
//
//   - [Table] protects a whole transaction in PostgreSQL, MySQL, MariaDB or SQLite, with one call: [Table.Transact]. Start with this one if
//     your data is in such a database.
//   - [SQL] is the alternative for a single row in PostgreSQL or SQLite, and [MySQL] for one in MySQL or MariaDB. They keep the token in
//     a column of that row, and need no transaction.
//   - [Value] protects a value in memory. [Guard] and [Guards] protect anything else in this process.
//   - [Redis] protects a value on a Redis server or cluster.
//   - [File] protects a file. A script uses it through the redlock read and redlock write commands.
//   - [Handler] protects HTTP resources in this process. [Require] forwards the token to a store that checks it. A client uses [Transport]
//     and [Refused].
//
// # Reads need the token too
//
// This is wrong, even though each write carries its token:
//
//	SELECT total FROM account WHERE id = 1
//	UPDATE account SET token = $1, total = $2 WHERE id = $3 AND token <= $1
//
// Client A (token 33) reads 100 and is paused, and its lease expires. Client B (token 34) reads 100. Client A resumes and writes 101. The
// guard accepts the write, because it has not seen token 34 yet. Client B writes 101 too. Two deposits were made, and one is lost.
//
// This is right:
//
//	UPDATE account SET token = $1 WHERE id = $2 AND token <= $1 RETURNING total
//	UPDATE account SET token = $1, total = $2 WHERE id = $3 AND token <= $1
//
// Here client B's read records token 34, so the guard refuses client A's write. Every read in this package works like this. A client that
// writes nothing based on what it reads may read without a token, bypassing the guard.
//
// A row that is inserted or deleted cannot keep its own token. Guard its transaction with a [Table].
//
// A read from a cache or from a replica bypasses every guard, because it may miss the previous holder's last write.
//
// Readers that share a lock have the same token, and every guard but Table lets them read concurrently. [Queryer] says what readers in
// transactions must do for that.
//
// # What is guaranteed
//
//   - Between two accepted operations with the same token, the guard accepts no other token. So a write never overwrites a change that
//     its holder has not read, whatever clocks, pauses and the network do.
//   - A refused operation changes nothing.
//   - The guard accepts the same token again. So a client may retry an operation whose reply was lost.
//   - A token that no lock can have is refused with redlock.ErrInvalid before anything is sent. Tokens are above 0 and below 2^53.
//
// # What is not guaranteed
//
// A guard protects one resource. If a holder writes to two resources, the first write may be accepted and the second refused.
//
// Tokens from different locks cannot be compared. Always protect a resource with the same lock. One lock may protect many resources.
//
// A guard does not isolate operations with the same token. Goroutines that share a lock, and reentrant holders, must take turns. If a write
// fails with an unknown outcome, it may still arrive later and replace a newer write with the same token. In that case, reread the value,
// or release and reacquire the lock.
//
// A client may retry a single operation, but not a whole read-modify-write: that would apply the change twice.
//
// A guard trusts its callers. A token that no lock has granted can lock out all holders with smaller tokens.
//
// # An external call that cannot be undone
//
// Store the result of such a call without a guard. Suppose that a holder renews an OAuth refresh token, and the provider revokes the old
// one. If the holder has lost its lock meanwhile, a guard would refuse to store the new refresh token, and you would be left with no valid
// one. So use two transactions. The first has a guard, and decides whether to renew. The second has no guard, and stores the new refresh
// token after the call.
//
// The second transaction must not overwrite newer data, so give its update a condition such as WHERE refresh_token = $old. Run the call and
// that transaction under context.WithoutCancel(ctx), because ctx is canceled once the lock is no longer held. Retry a failed transaction
// with a new timeout, because a pause can use up the old one.
//
// # If the guard loses its data
//
// A guard loses the largest token if its process exits, a backup is restored, a lagging replica is promoted, or the key, row or folder is
// deleted. It then accepts every token until the next holder arrives. To limit this risk:
//
//   - Store the token with the value, and keep it as long as the value. Table, SQL, Redis and File do this. Use an in-memory guard only for
//     data in the same memory.
//   - After data loss, acquire the lock once and read with its token. From then on, the guard refuses all earlier holders.
//
// If masters lose their counters, new tokens rely on the masters' clocks. A token may then be too small, so that the guard refuses its holder.
// It may also repeat, and the guard cannot tell its two holders apart.
// https://github.com/quorumlock/quorumlock/blob/main/docs/design/proofs/tokens.md#where-fencing-ends says when this can happen.
package fence
