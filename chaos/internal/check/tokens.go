package check

import (
	"slices"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/redlock"
)

// tokenFaults counts the grants whose token is a duplicate, or is smaller than that of a grant that
// completed before the client asked. Kleppmann ("Making the lock safe with fencing") requires the
// token to increase with every acquisition, but concurrent grants may be in any order. Schemes
// without tokens use 0. Each slot has its own token sequence, and readers may share a token.
func tokenFaults(h chaos.History) int {
	n := 0
	var grants []int          // indexes into h
	asked := map[string]int{} // index of each client's latest request
	for i, e := range h {
		switch {
		case e.Kind == chaos.Asked:
			asked[e.Actor] = i
		case e.Kind == chaos.Acquired && e.Token != 0:
			n += btoi(slices.ContainsFunc(grants, func(j int) bool {
				earlier := &h[j]
				repeats := e.Token == earlier.Token && !(e.Reader && earlier.Reader)
				return e.Slot == earlier.Slot && (repeats || e.Token < earlier.Token && j < asked[e.Actor])
			}))
			grants = append(grants, i)
		}
	}
	return n
}

// FalseRejections counts the operations that the resource refused even though it had accepted
// neither a larger token, nor the same token from another client.
func FalseRejections(h chaos.History) int {
	n := 0
	var largest redlock.Token // largest token accepted so far
	var firstUser string      // the client that used it first
	for _, e := range h {
		switch e.Kind {
		case chaos.Read, chaos.Wrote:
			if e.Token > largest {
				largest, firstUser = e.Token, e.Actor
			}
		case chaos.Refused:
			isSecondHolder := e.Token != 0 && e.Token == largest && e.Actor != firstUser
			n += btoi(e.Token >= largest && !isSecondHolder)
		}
	}
	return n
}
