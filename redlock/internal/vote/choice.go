package vote

// A Choice turns replies into votes. Masters may grant the same request with different slots or
// tokens, but a quorum must agree on one. A Choice selects the best slot or token so far and counts
// only matching grants as yes votes, so that the rest of the client can treat the ballot as it
// would for an ordinary lock.
type Choice interface {
	// Count adds a reply to the ballot. Each master replies once.
	Count(*Ballot, Reply)

	// Settle makes the selection final. The client calls it before acting on the ballot, so that a
	// late reply cannot change the slot or token.
	Settle()
}

// NoChoice is the [Choice] for requests that can be granted in only one way, including all requests
// for ordinary locks.
type NoChoice struct{}

// Count implements [Choice].
func (NoChoice) Count(b *Ballot, r Reply) { b.count(&r, r.vote()) }

// Settle implements [Choice]. It does nothing.
func (NoChoice) Settle() {}

// A replyLog stores replies so that a [Choice] can recount them whenever a new reply may have
// changed the selected slot or token.
type replyLog struct {
	// replies holds the replies in arrival order.
	replies []Reply

	// final is set once the selection can no longer change.
	final bool
}

func (c *replyLog) Settle() { c.final = true }

// recount resets b and counts every reply again. Each vote is passed through revise, which
// reinterprets it for the selected slot or token.
func (c *replyLog) recount(b *Ballot, revise func(*Reply, Vote) Vote) {
	timedOut := b.TimedOut
	*b = NewBallot(b.request, b.need, b.Votes)
	b.TimedOut = timedOut
	for i := range c.replies {
		r := &c.replies[i]
		cast := r.vote()
		v := revise(r, cast)
		v.Stray = cast.Answer == Granted && v.Answer != Granted
		b.count(r, v)
	}
}
