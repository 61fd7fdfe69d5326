package verify

import (
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
)

// This file records what a holder does after its grant: it extends its locks, stops working, and
// releases them. Each event goes to the checkers that it concerns.

// A pendingRequest is an extension or a release that has not returned yet.
type pendingRequest struct {
	began time.Duration
	limit time.Duration // how long it may take; see promptnessLimit
}

// beginExtend records that a caller is about to call Extend.
func (r *recorder) beginExtend(grants []*grant) pendingRequest {
	r.mu.Lock()
	defer r.mu.Unlock()
	request := pendingRequest{began: r.Now(), limit: r.promptnessLimit(grants)}
	r.noteExtendCall(grants)
	return request
}

// noteExtendCall records that a caller is about to call Extend.
func (r *recorder) noteExtendCall(grants []*grant) {
	for _, g := range grants {
		pause := r.Now() - max(g.lastExtend, g.began)
		if pause+slack(pause) > g.call.ttl {
			g.extendsLate = true
		}
		g.lastExtend = r.Now()
	}
}

// finishExtend records and checks the result of Extend.
func (r *recorder) finishExtend(c *call, grants []*grant, request pendingRequest, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c.process.lastCall = r.Now()
	r.checkContext(c, opExtend, request.began, c.Deadline)
	r.checkExtension(grants, request.began)
	r.checkPromptness(c, opExtend, request.began, request.limit, err)
}

// stopWork records that a caller no longer works under its locks.
func (r *recorder) stopWork(grants []*grant) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, g := range grants {
		r.Note(g.Name(), "%v: ends its work %s", g.call, g.call.End)
		r.checkLossIsFinal(g)
		r.checkRepairs(g)
		g.stopped = true
		// A lost lock stays subject to checkSurvival, which may not have run yet.
		g.mustSurvive = g.mustSurvive && g.Err() != nil
		g.keepHold = g.call.End != plan.CancelsHold
	}
}

// beginRelease records that a caller is about to call Release.
func (r *recorder) beginRelease(grants []*grant) pendingRequest {
	r.mu.Lock()
	defer r.mu.Unlock()
	return pendingRequest{began: r.Now(), limit: r.promptnessLimit(grants)}
}

// finishRelease records and checks the result of Release, which had the given deadline.
func (r *recorder) finishRelease(c *call, request pendingRequest, deadline time.Duration, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c.process.lastCall = r.Now()
	r.checkContext(c, opRelease, request.began, deadline)
	r.checkPromptness(c, opRelease, request.began, request.limit, err)
	r.checkRelease(c, request.began)
	r.expectCleanUp(c)
}

// noteOwnRelease records the return of a call that has released its own lock, such as Do.
func (r *recorder) noteOwnRelease(c *call) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c.process.lastCall = r.Now()
	r.expectCleanUp(c)
}
