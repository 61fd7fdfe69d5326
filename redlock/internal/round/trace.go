package round

import (
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/vote"
)

// An Answer is one master's vote, as it was when the reply arrived.
type Answer struct {
	Master int
	Took   time.Duration
	Vote   vote.Vote
}

// A Tracer receives a round's answers. It may block, because it never runs on the goroutine that
// delivers a master's replies.
type Tracer interface{ Answered(Answer) }

// Trace makes the round collect its answers for t. It must be called before Send, and the caller must
// call Flush after it has waited for the round.
func (r *Round) Trace(t Tracer) { r.tracer = t }

// Flush passes the answers that have arrived to the tracer, if there is one. Later answers are passed
// on in the background when the round ends.
func (r *Round) Flush() {
	if r.tracer == nil {
		return
	}
	r.mu.Lock()
	answers := r.answers
	r.answers, r.flushed = nil, true
	r.mu.Unlock()
	for _, a := range answers {
		r.tracer.Answered(a)
	}
}
