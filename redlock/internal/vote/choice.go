package vote

// A Choice turns replies into votes. It exists because the masters may grant one request with
// different slots or tokens, while a quorum must agree on one. A Choice picks the best slot or
// token so far, and counts only its grants as yes. So the rest of the client can read the ballot
// like that of an ordinary lock.
type Choice interface {
	// Count adds a reply to the ballot. Each master replies once.
	Count(*Ballot, Reply)

	// Settle makes the picked slot or token final. The client calls it before it acts on the
	// ballot, so that a late reply cannot change the pick.
	Settle()
}

// NoChoice is the [Choice] for a request that a master can grant in only one way, such as every
// request for an ordinary lock.
type NoChoice struct{}

func (NoChoice) Count(b *Ballot, r Reply) { b.count(&r, r.vote()) }
func (NoChoice) Settle()                  {}

// A record keeps the replies for a [Choice], which must count all of them again whenever a new
// reply may have changed the picked slot or token.
type record struct {
	// replies has the replies in the order of their arrival.
	replies []Reply

	// final is set once the picked slot or token must not change anymore.
	final bool
}

func (c *record) Settle() { c.final = true }

// recount empties the ballot and counts all replies again. It passes each vote through revise,
// which returns what the vote means for the picked slot or token.
func (c *record) recount(b *Ballot, revise func(*Reply, Vote) Vote) {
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
