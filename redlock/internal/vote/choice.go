package vote

// A Choice turns replies into votes. Masters may grant one request in different ways, and a quorum must agree on one. A choice picks the
// best way so far, and counts the replies as votes on it alone. So the rest of the client sees the ballot of an ordinary lock.
type Choice interface {
	// Count adds a reply to the ballot. Each master replies once.
	Count(*Ballot, Reply)

	// Settle makes the pick final, because the client acts on it.
	Settle()
}

// NoChoice is for a request that a master can grant in only one way. All requests for ordinary locks are like that.
type NoChoice struct{}

func (NoChoice) Count(b *Ballot, r Reply) { b.count(&r, r.vote()) }
func (NoChoice) Settle()                  {}

// A record keeps the replies, because a choice counts them again after each new one.
type record struct {
	replies []Reply // in their order
	final   bool
}

func (c *record) Settle() { c.final = true }

// recount replaces the votes of a ballot. revise returns what a vote means for the pick.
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
