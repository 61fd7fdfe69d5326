package redlock

// This file has no code. It is the map of the client, for a reader who wants to audit it.
//
// # The way of a call
//
//	acquisition           one call of Acquire, TryAcquire or Do
//	└ waiter              that call, once it is the first in its client's queue (not for TryAcquire)
//	  └ contest           finds out whether the lock can be had now; the waiter sleeps between contests
//	    └ attempt         one try with a new random value; usually a contest has only one
//	      ├ round         one request to all masters, and their votes
//	      └ grant         the lock, if the attempt succeeds; the caller's Lock points to it
//	        ├ lease       for how long the client considers the lock valid
//	        ├ extender    sends the rounds that prolong the lease
//	        └ claim       the keys on the masters; it prepares every round about them
//	          └ valueOwner  whether other readers of this client use the same keys
//
// If the lock is free, all of this is one round trip. [Client.acquire] puts the caller into the queue,
// where it is first at once. [acquisition.compete] makes an attempt, whose only round gets a quorum.
// [attempt.finish] takes the token from these votes, and [grant.activate] starts the lease.
//
// # What each type owns, and how long it lives
//
//	type           owns                                  lives
//	[acquisition]  the arguments and settings of a call  until the call returns
//	[waiter]       the ticket, and the pauses            from the front of the queue until the call returns
//	[contest]      what it has seen of rivals            until it has the lock, or a reason why not
//	[attempt]      the choice of the token               until it has made a grant, or has rolled back
//	[round]        one request and its votes             until each master has replied or timed out
//	[grant]        the handles, and the release          from the attempt's success until the release
//	[lease.Lease]  the end of the lock, its contexts     until it expires, is lost or is released
//	[extender]     the timer of the next extension       as long as the lease
//	[claim]        the value, the token, the repairs     from the first request until its last round has ended
//	[valueOwner]   a reader's share in an [entry]        as long as the claim
//
// A round and a claim outlive the call, because the call returns as soon as a quorum has answered.
// Slots and readers take the same way, and their [kind] replaces some of its steps. AcquireAll makes
// an acquisition for each name. Package vote takes the decisions on votes, and has no clock and no I/O.
// Package transport carries the requests, and its Lua script carries them out on each master. Files
// whose names begin with "legacy" serve only clients of earlier versions, and can be skipped.
//
// # Where each rule of the proof is kept
//
// docs/design/proofs/exclusion.md proves that at most one client considers a lock valid. It needs:
//
//  1. Two quorums share a master. [vote.Ballot] counts the quorum. [round.add] gives each server only
//     one vote, and a restarted master none during its rejoin delay.
//  2. A lease begins before its request is sent, so it ends before the keys expire. [round.init] reads
//     the clock, [attempt.nextRound] keeps the reading of the first round, and [grant.activate] starts
//     the lease there. [lease.Terms.Validity] subtracts the drift.
//  3. Only a quorum prolongs a lease, and the new lease counts from before the extension was sent:
//     [extender.apply].
//  4. A lease that has ended is never valid again: [lease.Lease.End], [lease.Lease.Prolong].
//  5. The lease ends before the release is sent: [grant.release].
//  6. No value is used again after its release: [newAttempt]. Readers that share a value release it
//     only with the last reader: [claim.giveUp].
//  7. A master sets a key only if the lock is free, changes only a key that has the sender's value,
//     and shortens a key's life only for a release: grant.lua and lock.lua in transport/scripts.
//
// So a request that arrives late cannot cause two holders. A late release or extension carries an old
// value, and does not match the key of a later holder (6, 7). A late acquire or repair sets a key only
// on a master that is free (7), and starts no lease, because a lease comes only from the votes that
// the client has received in time (2, 3, 4). Such a key can only delay the next client until it is
// deleted or expires.
//
// The proof of the tokens, tokens.md in the same folder, needs two more rules. A client uses a token
// only if a quorum has answered with exactly that counter: [vote.ChooseToken], [vote.AfterConfirm].
// And no repair is sent before the token is final: [claim.setToken].
//
// # What happens to the keys of a failed attempt
//
//  1. [attempt.rollback] sends a release to each master that has the key, or has not answered.
//  2. If a master misses that release, or may still get the attempt's request after it, the claim hands
//     the release to the [releaseRetrier] of that master, which repeats it in the background.
//  3. If that fails too, or the process ends, the key expires after one lease. An attempt never asks
//     for a longer minimum hold: [holdState].
//
// # Goroutines
//
// A call runs on its caller's goroutine, and the client has no goroutine for a lock that it holds.
//
//   - The transport has a goroutine for each connection that carries requests. It delivers the replies
//     to [round.Receive]. The last reply of a round also runs [claim.roundEnded]. Neither may block.
//   - The transport has a goroutine for each subscription, while callers wait for other clients.
//   - Timers of the client's clock start a short goroutine to end a lease, extend it, repair a key,
//     check a handover, or tidy a queue.
//   - [core.runInBackground] starts the work that outlives a call, such as the wait for the replies to
//     an abandoned extension, or the loop of a releaseRetrier. [Client.Close] waits for that work.
//
// # Mutexes
//
//	in                guards
//	[round]           the votes
//	[claim]           the token, the repairs, and whether the claim is given up
//	[lease.Lease]     the start and the end of the lease, and its contexts
//	[grant]           the handles, and whether the release has been sent
//	[extender]        the timer
//	[releaseRetrier]  the releases that one master has missed
//	[entries]         all entries of the client's readers
//	[queue.Set]       all queues of the client
//
// The other mutexes each guard one table of the [core], or a part of the queues or of the transport.
// No goroutine holds two of all these mutexes at once, so they have no order and cannot deadlock.
// Package checked verifies that in the tests. An acquisition, a waiter, a contest and an attempt need
// no mutex, because only the caller's goroutine uses them.
