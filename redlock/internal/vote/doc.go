// Package vote has the decisions of the client, as functions of the masters' replies. It sends nothing, reads no clock and has no mutex.
// So package model can run the same functions in every state that it searches.
//
// A [Ballot] counts the replies to one request. These functions decide on it:
//
//   - token.go: [ChooseToken] and [AfterConfirm] say whether an attempt has the lock, and with which token
//   - outcome.go: [Refusal], [Extension] and [Release] give the result of a call
//   - contest.go: [NextMove] says which client makes way if several have split the votes
//
// slots.go, readers.go and skip.go have what differs for these kinds of locks.
package vote
