package quorum

import (
	"context"
	"iter"
	"sync/atomic"
)

// Ask queries voters 0 through voters-1 concurrently and yields their answers in arrival order.
//
// Ranging over the sequence first calls ask for each voter in turn, on the caller's goroutine. ask
// must not block; it should arrange for answer to be called, immediately or later, from any
// goroutine. answer never blocks and need not be called at all. Repeated answers from the same
// voter are ignored, as are answers that arrive after the loop has finished.
//
// Iteration stops when every voter has answered or ctx is done, though answers that arrived before
// ctx was done are still yielded. If ctx is already done when the loop starts, no voter is asked.
// Ask starts no goroutines, so it is safe to break out of the loop early. Each range over the
// sequence starts a new round.
func Ask[T any](ctx context.Context, voters int, ask func(voter int, answer func(T))) iter.Seq2[int, T] {
	type reply struct {
		voter int
		value T
	}
	return func(yield func(int, T) bool) {
		if voters < 1 || ctx.Err() != nil {
			return
		}
		// Buffer one answer per voter, so that answer never blocks, even after the loop exits.
		replies := make(chan reply, voters)
		answered := make([]atomic.Bool, voters)
		for voter := range voters {
			ask(voter, func(value T) {
				if !answered[voter].Swap(true) {
					replies <- reply{voter, value}
				}
			})
		}
		for range voters {
			var r reply
			select {
			case r = <-replies:
			case <-ctx.Done():
				// The outer select picks at random if an answer is ready too, so look again.
				select {
				case r = <-replies:
				default:
					return
				}
			}
			if !yield(r.voter, r.value) {
				return
			}
		}
	}
}
