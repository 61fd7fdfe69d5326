// Package fence lets a resource check fencing tokens. It provides guards, which refuse any token
// that is stale, meaning smaller than the largest they have seen, or already used by another holder.
//
// A lock can expire or be lost while its holder is paused. When the holder resumes, it may
// overwrite the next holder's work. The resource prevents this by recording the largest token it
// has seen and refusing smaller ones (Kleppmann, "Making the lock safe with fencing"). There are
// six kinds of guards:
//
//   - [Table] protects a whole transaction in PostgreSQL, MySQL, MariaDB or SQLite with a single
//     call to [Table.Do] or [DoPgx]. Start here if your data is in such a database.
//   - [SQL] is the alternative for a single row in PostgreSQL or SQLite, and [MySQL] for one in
//     MySQL or MariaDB. They keep the token in a column of that row and need no transaction.
//   - [Value] protects an in-memory value. [Guard] and [Guards] protect anything else in the
//     current process.
//   - [Redis] protects a value on a Redis server or cluster.
//   - [File] protects a file. Scripts can use it through the redlock read and redlock write
//     commands.
//   - [Handler] protects HTTP resources in the current process, while [Require] forwards the token
//     to a store that checks it. Clients use [Transport] and [Refused].
//
// # Reads need the token too
//
// This is wrong, even though each write carries its token:
//
//	SELECT total FROM account WHERE id = 1
//	UPDATE account SET token = $1, total = $2 WHERE id = $3 AND token <= $1
//
// Client A (token 33) reads 100 and is paused until its lease expires. Client B (token 34) reads
// 100. Client A resumes and writes 101, which the guard accepts because it has not yet seen token
// 34. Client B then writes 101 too, and one of the two deposits is lost.
//
// This is right:
//
//	UPDATE account SET token = $1 WHERE id = $2 AND token <= $1 RETURNING total
//	UPDATE account SET token = $1, total = $2 WHERE id = $3 AND token <= $1
//
// Here client B's read records token 34, so the guard refuses client A's write. Every read in this
// package works this way. A client that writes nothing based on what it reads may bypass the guard
// and read without a token.
//
// A row that is being inserted or deleted cannot hold its own token. Guard such transactions with a
// [Table].
//
// Reading from a cache or a replica defeats every guard, because the read may miss the previous
// holder's last write.
//
// Readers that share a lock have the same token, and every guard except Table lets them read
// concurrently. Readers that use transactions must take the extra steps described at [Queryer]. If
// the context shows that the token is a reader's, a write fails with [redlock.ErrInvalid]. A guard
// cannot tell what the statements of your own transaction do, so those must not write a reader's data.
//
// # What is guaranteed
//
//   - Between two accepted operations of one holder, the guard accepts no other holder's. A write
//     therefore never overwrites a change that its holder has not read, regardless of clocks,
//     pauses, the network and the masters' data.
//   - A refused operation changes nothing.
//   - The guard accepts the same holder repeatedly, so a client may retry an operation whose reply
//     was lost.
//   - Tokens are greater than 0 and less than 2^53. Any other value is refused with
//     [redlock.ErrInvalid] before anything is sent.
//
// # Two holders of one token
//
// If masters lose their counters, new tokens depend on the masters' clocks, so a wrong clock can
// make a token too small, or repeat one. A guard therefore stores the holder beside the token, and
// accepts a token only from the first holder that used it. In both cases it can refuse a rightful
// holder, with [ErrStale], but no update is lost. For when this can happen, see [the proof].
//
// The guard finds the holder in the context (see [HolderFrom]). A bare token, whose context does not
// carry the lock, has no holder, so the guard compares only the tokens, and accepts a repeated one.
//
// # What is not guaranteed
//
// A guard protects one resource. If a holder writes to two resources, the first write may be
// accepted and the second refused.
//
// Tokens from different locks cannot be compared, so always protect a resource with the same lock.
// One lock may protect many resources.
//
// A guard does not isolate operations that use the same token. Goroutines that share a lock, and
// reentrant holders, must synchronize with each other. If a write fails with an unknown outcome, it
// may still arrive later and replace a newer write with the same token. In that case, reread the
// value, or release and reacquire the lock.
//
// A client may retry a single operation, but not a whole read-modify-write, which would apply the
// change twice.
//
// A guard trusts its callers. A token that was never granted can lock out all holders with smaller
// tokens.
//
// # An external call that cannot be undone
//
// Store the result of such a call without a guard. Suppose that a holder renews an OAuth refresh
// token and the provider revokes the old one. If the holder loses its lock in the meantime, a guard
// would refuse to store the new refresh token, leaving you without a valid one. Use two
// transactions instead: a guarded one that decides whether to renew, and an unguarded one that
// stores the new refresh token after the call.
//
// The second transaction must not overwrite newer data, so give its update a condition such as
// WHERE refresh_token = $old. Run both the call and that transaction under
// context.WithoutCancel(ctx), because ctx is canceled once the lock is no longer held. If the
// transaction fails, retry it with a fresh timeout, since a pause can use up the old one.
//
// Just before the call, return if the lock's own context has an error. Otherwise a holder that
// resumes after its lease sends a refresh token that the next holder's call has already revoked. A
// pause just after that check can still repeat the call, so the provider must tolerate a repeat.
//
// # If the guard loses its data
//
// A guard loses the largest token if its process exits, a backup is restored, a lagging replica is
// promoted, or the key, row or folder is deleted. It then accepts any token until the next holder
// arrives. To limit this risk:
//
//   - Store the token with the value and keep it for as long as the value exists, as Table, SQL,
//     Redis and File do. Use an in-memory guard only for data in the same memory.
//   - After data loss, acquire the lock once and read with its token. From then on, the guard
//     refuses all earlier holders.
//
// [the proof]: https://github.com/quorumlock/quorumlock/blob/main/docs/design/proofs/tokens.md#where-fencing-ends
package fence
