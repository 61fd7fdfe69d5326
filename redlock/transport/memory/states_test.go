//go:build unix && !race

package memory_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// states counts what the stories have reached, because it is easy to agree on what never happens.
type states map[string]int

// note counts a state if it was reached. From then on, require demands it.
func (s states) note(state string, reached bool) {
	s[state] += 0
	if reached {
		s[state]++
	}
}

func (s states) noteBatch(batch []transport.Request, replies []transport.Reply) {
	released, failed := map[string]bool{}, 0
	for i, r := range batch {
		reply, result := replies[i], replies[i].Status.String()
		if reply.Err != nil {
			result, failed = "error", failed+1
		}
		done := result == "done"
		if reply.Err == nil {
			s[kindOf(r)+" "+r.Op.String()+" "+result]++
		}
		s.note(kindOf(r)+" error", reply.Err != nil)
		if r.TTL > 0 && r.Op != transport.OpWait {
			s.note(r.Op.String()+" error", reply.Err != nil)
		}
		s.note("a key of another type", transport.CauseOf(reply.Err) == transport.CauseWrongType)
		s.note("a broken counter", transport.CauseOf(reply.Err) == transport.CauseBadCounter)
		s.note("a batch with two leases", r.TTL > 0 && batch[0].TTL > 0 && r.TTL != batch[0].TTL)
		s.note("a batch with two kinds", kindOf(r) != kindOf(batch[0]))
		s.note("a batch that releases and acquires a lock", done && r.Op == transport.OpAcquire && released[r.Name])
		released[r.Name] = released[r.Name] || done && r.Op == transport.OpRelease
	}
	s.note("a batch that fails in part", 0 < failed && failed < len(batch))
}

func kindOf(r transport.Request) string {
	switch {
	case r.Strict:
		return "strict"
	case r.Shared:
		return "reader"
	case r.Slots > 0:
		return "slot"
	}
	return "ordinary"
}

func (s states) noteMessage(message string) {
	next := strings.HasSuffix(message, transport.NextSuffix)
	s.note("a message for the next waiter", next)
	s.note("a message for version 0.1", message == "")
	s.note("a handover", !next && message != "")
}

func (s states) noteKey(value string, life time.Duration) {
	readers, _ := transport.ParseReaders(value)
	s.note("three readers", len(readers.Entries) > 2)
	s.note("a reservation", transport.IsReservation(value))
	s.note("a minimum hold", strings.HasSuffix(value, transport.KeptSuffix))
	s.note("a key in its last millisecond", life == 0)
}

// require fails if a state was rare.
func (s states) require(t *testing.T) {
	holding := []string{
		"acquire done", "acquire held", "confirm done", "confirm held", "confirm gone", "confirm ahead",
		"extend done", "extend held", "extend gone", "repair done", "repair held",
	}
	all := slices.Concat(holding, []string{"release done", "release held", "release gone", "wait done", "wait held", "wait gone", "leave done"},
		[]string{"revoke held", "revoke gone"})
	for kind, results := range map[string][]string{"ordinary": all, "slot": all, "reader": all, "strict": holding} {
		for _, result := range results {
			s.note(kind+" "+result, false)
		}
	}
	s.note("a handover", false)
	t.Logf("%d states: %v", len(s), s)
	for state, count := range s {
		if count < 3 {
			t.Errorf("reached only %d times: %s", count, state)
		}
	}
}
