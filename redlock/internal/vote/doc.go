// Package vote turns the masters' replies into decisions: whether an attempt acquired the lock,
// which token it gets, and whether a lease remains valid. It uses no I/O, clocks or mutexes, so
// package model can run the same functions in every state it explores. File names such as tokens.md
// refer to the proofs in docs/design/proofs.
//
// # How a ballot is filled
//
// In a round, the client sends one request to all masters and collects the results in a [Ballot]:
//
//  1. Package round wraps each master's response or error in a [Reply]. If the same server has
//     already voted under another address ([Ballot.VotedAs]), the reply is treated as a failure.
//  2. The round's [Choice] turns the reply into a [Vote]. For an ordinary lock, the vote is simply
//     the master's answer. When masters grant different slots or admit a reader with different
//     tokens, the Choice selects one, and only matching grants count as yes.
//  3. The ballot counts the vote. A grant from a master that is not in its rejoin delay is a yes.
//     Anything else is a no, and the ballot records why.
//
// The ballot is won as soon as a quorum has voted yes. All the proofs rely on two facts: any two
// winning ballots have a master in common, and a master holds only one client's key at a time.
//
// # Which function decides what
//
// Safety depends on these decisions:
//
//   - [ChooseToken] and [AfterConfirm] decide whether an attempt acquired the lock, and with which
//     token (tokens.md).
//   - [Extension] decides whether a lease is extended or must be invalidated immediately
//     (exclusion.md).
//   - [BacksLease] decides in which rounds an explicit rejoin delay applies (exclusion.md). Package
//     rejoin computes all delays.
//   - [SlotChoice] selects a single slot for an attempt (slots.md).
//   - [TokenChoice] and [EntryToken] select a single token for readers, and [Skip.Reopens] decides
//     when a master may resume admitting readers (readers.md).
//
// A bug in the remaining decisions can cause a delay or the wrong error, but never a second holder:
//
//   - [Refusal] and [Release] choose the result reported to the caller.
//   - [NextMove] decides which client backs off after a split vote.
//   - [RollbackWakes] and [Ballot.QuietFor] decide when a waiter retries.
package vote
