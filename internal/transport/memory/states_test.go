//go:build unix && !race

package memory_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// states measures the coverage of TestModelRepliesLikeTheScriptInEveryState. It counts how often the
// generated steps have reached each notable state, because agreement between the model and the script proves
// nothing about a state that never occurs.
type states map[string]int

// expect adds a state to those that assertAllReached checks.
func (s states) expect(state string) {
	if _, known := s[state]; !known {
		s[state] = 0
	}
}

// note expects a state, and counts it if it was reached.
func (s states) note(state string, reached bool) {
	s.expect(state)
	if reached {
		s[state]++
	}
}

// noteBatch counts each request's result, such as "reader acquire done", and notable combinations.
func (s states) noteBatch(batch []transport.Request, replies []transport.Reply) {
	released := map[string]bool{} // by lock name
	failed := 0
	for i, r := range batch {
		reply := replies[i]
		done := reply.Err == nil && reply.Status == transport.Done
		if reply.Err == nil {
			s[kindOf(r)+" "+r.Op.String()+" "+reply.Status.String()]++
		} else {
			failed++
		}

		s.note(kindOf(r)+" error", reply.Err != nil)
		if hasLease := r.TTL > 0 && r.Op != transport.OpWait && r.Op != transport.OpRecord; hasLease {
			s.note(r.Op.String()+" error", reply.Err != nil)
		}
		s.note("a key of another type", transport.CauseOf(reply.Err) == transport.CauseWrongType)
		s.note("a broken counter", transport.CauseOf(reply.Err) == transport.CauseBadCounter)

		s.note("a batch with two leases", r.TTL > 0 && batch[0].TTL > 0 && r.TTL != batch[0].TTL)
		s.note("a batch with two kinds", kindOf(r) != kindOf(batch[0]))
		s.note("a batch that releases and acquires a lock", done && r.Op == transport.OpAcquire && released[r.Name])
		if done && r.Op == transport.OpRelease {
			released[r.Name] = true
		}
	}
	s.note("a batch that fails in part", 0 < failed && failed < len(batch))
}

// kindOf names the kind of lock that r is for.
func kindOf(r transport.Request) string {
	switch {
	case r.Shared:
		return "reader"
	case r.Slots > 0:
		return "slot"
	}
	return "ordinary"
}

// noteMessage counts a published message by its kind.
func (s states) noteMessage(message string) {
	next := strings.HasSuffix(message, transport.NextSuffix)
	s.note("a message for the next waiter", next)
	s.note("a handover", !next)
}

// noteKey counts the notable values and TTLs of a key.
func (s states) noteKey(value string, ttl time.Duration) {
	readers, _ := transport.ParseReaders(value)
	s.note("three readers", len(readers.Entries) > 2)
	s.note("a reservation", transport.IsReservation(value))
	s.note("a minimum hold", strings.HasSuffix(value, transport.KeptSuffix))
	s.note("a key in its last millisecond", ttl == 0)
}

// assertAllReached checks that each expected state was reached at least three times.
func (s states) assertAllReached(t *testing.T) {
	// Each result is an operation and the status of its reply, as noteBatch joins them.
	holding := []string{
		"acquire done", "acquire held",
		"confirm done", "confirm held", "confirm gone", "confirm ahead",
		"extend done", "extend held", "extend gone",
		"repair done", "repair held",
	}
	all := slices.Concat(holding, []string{
		"release done", "release held", "release gone",
		"wait done", "wait held", "wait gone",
		"leave done",
		"revoke held", "revoke gone",
	})
	for _, result := range all {
		s.expect("ordinary " + result)
		s.expect("slot " + result)
		s.expect("reader " + result)
	}
	s.expect("ordinary record done")
	s.expect("ordinary record held")
	s.expect("a handover")

	t.Logf("%d states: %v", len(s), s)
	for state, count := range s {
		assert.GreaterOrEqual(t, count, 3, "times that the state %q was reached", state)
	}
}
