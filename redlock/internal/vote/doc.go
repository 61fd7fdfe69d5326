// Package vote makes the client's decisions from the masters' replies: whether an attempt has the
// lock, which token it gets, and whether a lease goes on. The package sends nothing, reads no clock
// and has no mutex, so package model can run the same functions in every state that it searches.
// The comments name the proofs by their files in docs/design/proofs.
//
// # How a ballot is filled
//
// A round is one request that the client sends to all masters. Each round has one [Ballot].
//
//  1. A master replies or fails, and package redlock makes a [Reply] of that. If the same server
//     has already voted under another address ([Ballot.VotedAs]), the reply becomes a failure.
//  2. The round's [Choice] turns the reply into a [Vote]. For an ordinary lock, the vote is simply
//     the master's answer. Masters may grant different slots, or admit a reader with different
//     tokens. Then the choice picks one slot or token, and only grants of that one count as yes.
//  3. The ballot counts the vote. A yes is a grant by a master that is not in its rejoin delay.
//     Every other vote is a no, and the ballot remembers its reason.
//
// The ballot is won as soon as a quorum has voted yes. All proofs rest on this: two won ballots
// share a master, and a master has only one client's key at a time.
//
// # Which function decides what
//
// Safety depends on these decisions:
//
//   - [ChooseToken] and [AfterConfirm] decide whether an attempt has the lock, and with which token
//     (tokens.md).
//   - [Extension] decides whether a lease is prolonged, or must end at once (exclusion.md).
//   - [RejoinsIn] and [BacksLease] decide which votes of a restarted master do not count
//     (exclusion.md).
//   - [SlotChoice] picks one slot for an attempt (slots.md).
//   - [TokenChoice] and [EntryToken] pick one token for readers, and [Skip.Reopens] decides when a
//     master may admit new readers again (readers.md).
//
// A mistake in the other decisions gives a wrong error or a delay, but never a second holder:
//
//   - [Refusal] and [Release] choose the result that a caller gets.
//   - [NextMove] decides which client makes way if several clients have split the masters.
//   - [RollbackWakes] and [Ballot.QuietFor] decide when a waiter asks again.
package vote
