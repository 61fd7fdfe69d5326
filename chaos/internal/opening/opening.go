// Package opening prints the timeline shown at the start of a harness run, in which a client is
// paused past its lease, first without a guard and then with one. The output assumes no knowledge
// of the harness's terminology.
package opening

import (
	"fmt"
	"io"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/redlock"
)

// Scenario is the name of the scenario that the timeline shows.
const Scenario = "gc-pause"

// Introduce prints what the clients are about to do. The servers argument describes the masters, as
// in "5 Redis servers".
func Introduce(w io.Writer, servers string) {
	fmt.Fprintf(w, "\nRunning Kleppmann's pause scenario with Redlock on %s.\n", servers)
	fmt.Fprintln(w, "Two clients each acquire the lock, read a counter from a store, and increment it.")
}

// Print prints the events of one run, followed by the result.
func Print(w io.Writer, guard chaos.Guard, events chaos.History) {
	if guard == chaos.NoGuard {
		fmt.Fprintln(w, "\nWithout fencing, the store accepts every write:")
	} else {
		fmt.Fprintln(w, "\nWith fencing, each holder gets a larger token, and the store refuses stale tokens:")
	}
	t := timeline{guarded: guard != chaos.NoGuard, tokens: map[redlock.Token]int{}}
	for _, e := range events {
		if text := t.describe(e); text != "" {
			fmt.Fprintf(w, "  %5.2f s  client %s %s\n", e.At.Seconds(), e.Actor, text)
		}
	}
	fmt.Fprintf(w, "  => %s\n", t.conclusion())
}

// A timeline accumulates state from the events printed so far.
type timeline struct {
	guarded bool
	tokens  map[redlock.Token]int // renumbered from 1 in grant order; real ones have 16 digits

	accepted, lost int // write counts
	counter        int
}

// describe returns a description of e, or "" if e is not worth showing. It also records e's token
// or write in t, so it must be called once for each event, in order.
func (t *timeline) describe(e chaos.Event) string {
	switch e.Kind {
	case chaos.Acquired:
		if t.tokens[e.Token] == 0 {
			t.tokens[e.Token] = len(t.tokens) + 1
		}
		if t.guarded {
			return fmt.Sprintf("gets the lock with token %d", t.tokens[e.Token])
		}
		return "gets the lock"
	case chaos.Read:
		return fmt.Sprintf("reads %d", e.Value)
	case chaos.Began:
		return "is paused, as in a long GC pause"
	case chaos.Expired:
		return "is still paused when its lock expires"
	case chaos.Ended:
		return "resumes as if it still held the lock"
	case chaos.Wrote:
		t.accepted++
		t.counter = e.Value
		if e.Lost {
			t.lost++
			return fmt.Sprintf("writes %d, overwriting the other client's update", e.Value)
		}
		return fmt.Sprintf("writes %d", e.Value)
	case chaos.Refused:
		return fmt.Sprintf("is REFUSED by the store, because token %d is stale", t.tokens[e.Token])
	}
	return ""
}

func (t *timeline) conclusion() string {
	writes := fmt.Sprintf("%d writes", t.accepted)
	if t.accepted == 1 {
		writes = "1 write"
	}
	if t.lost > 0 {
		return fmt.Sprintf("LOST UPDATE: the store accepted %s, but the counter is %d.", writes, t.counter)
	}
	return fmt.Sprintf("No update is lost: the store accepted %s, and the counter is %d.", writes, t.counter)
}
