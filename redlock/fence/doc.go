// Package fence lets a resource check fencing tokens. A guard refuses each token below the largest that it has seen.
//
// A lock can end while its holder is paused. The holder then continues, and may overwrite the work of the next holder. The resource
// prevents this if it remembers the largest token that it has seen, and refuses smaller ones (Kleppmann, "Making the lock safe with
// fencing"). There are six kinds of guards:
//
//   - [Table] protects a whole transaction in PostgreSQL, MySQL, MariaDB or SQLite, with one call: [Table.Transact]. Begin with this one if
//     your data is in such a database.
//   - [SQL] is the alternative for a single row in PostgreSQL or SQLite, and [MySQL] for one in MySQL or MariaDB. They keep the token in
//     a column of that row, and need no transaction.
//   - [Value] protects a value in memory. [Guard] and [Guards] protect anything else in this process.
//   - [Redis] protects a value on a Redis server or cluster.
//   - [File] protects a file. A script uses it through the commands redlock read and redlock write.
//   - [Handler] protects HTTP resources in this process. [Require] passes the token on to a store that checks it. A client uses
//     [Transport] and [Refused].
//
// # Reads need the token too
//
// This is wrong, even though each write carries its token:
//
//	SELECT total FROM account WHERE id = 1
//	UPDATE account SET token = $1, total = $2 WHERE id = $3 AND token <= $1
//
// Client A (token 33) reads 100 and is paused, and its lease ends. Client B (token 34) reads 100. Client A continues and writes 101. The
// guard accepts the write, because it has not seen token 34 yet. Client B writes 101 too. Two deposits were made, and one is lost.
//
// This is right:
//
//	UPDATE account SET token = $1 WHERE id = $2 AND token <= $1 RETURNING total
//	UPDATE account SET token = $1, total = $2 WHERE id = $3 AND token <= $1
//
// Here the read of client B records token 34, so the guard refuses the write of client A. Every read of this package works like this. A
// client that writes nothing based on what it reads may read without a token, past the guard.
//
// A row that is inserted or deleted cannot keep its own token. Guard its transaction with a [Table].
//
// A read from a cache or from a replica bypasses every guard, because it may miss the last write of the previous holder.
//
// Readers that share a lock have the same token, and every guard but Table lets them read together. [Queryer] says what readers in
// transactions must do for that.
//
// # What is guaranteed
//
//   - Between two accepted operations with the same token, the guard accepts no other token. So a write never overwrites a change that
//     its holder has not read, whatever clocks, pauses and the network do.
//   - A refused operation changes nothing.
//   - The guard accepts the same token again. So a client may repeat an operation whose reply was lost.
//   - A token that no lock can have is refused with redlock.ErrInvalid before anything is sent. Tokens are above 0 and below 2^53.
//
// # What is not guaranteed
//
// A guard protects one resource. If a holder writes to two resources, the first write may be accepted and the second refused.
//
// Tokens of different locks cannot be compared. Always protect a resource with the same lock. One lock may protect many resources.
//
// A guard does not separate operations with the same token. Goroutines that share a lock, and reentrant holders, must take turns. If a
// write fails with an unclear outcome, it may still arrive later and replace a newer write with the same token. Then read the value
// again, or release the lock and acquire it again.
//
// A client may repeat a single operation, but not a whole read-modify-write: that would count twice.
//
// A guard trusts its callers. A token that no lock has granted can shut out all holders with smaller tokens.
//
// # An external call that cannot be undone
//
// Store the result of such a call without a guard. Suppose that a holder renews an OAuth refresh token, and the provider cancels the old
// one. If the holder has lost its lock meanwhile, a guard would refuse to store the new refresh token, and you would be left with no valid
// one. So use two transactions. The first has a guard, and decides whether to renew. The second has no guard, and stores the new refresh
// token after the call.
//
// The second transaction must not overwrite newer data, so give its update a condition such as WHERE refresh_token = $old. Run the call and
// that transaction under context.WithoutCancel(ctx), because ctx ends with the lock. Repeat a failed transaction with a new timeout, because
// a pause can use up the old one.
//
// # If the guard loses its data
//
// A guard loses the largest token if its process ends, a backup is restored, a replica that lags is promoted, or the key, row or
// folder is deleted. It then accepts every token until the next holder comes. To limit this risk:
//
//   - Store the token with the value, and keep it as long as the value. Table, SQL, Redis and File do this. Use a guard in memory only for data
//     in the same memory.
//   - After a loss of data, acquire the lock once and read with its token. From then on, the guard refuses all earlier holders.
//
// If masters lose their counters, new tokens rely on the masters' clocks. A token may then be too small, so that the guard refuses its holder.
// It may also repeat, and the guard cannot tell its two holders apart.
// https://github.com/quorumlock/quorumlock/blob/main/docs/design/proofs/tokens.md#where-fencing-ends says when this can happen.
package fence
