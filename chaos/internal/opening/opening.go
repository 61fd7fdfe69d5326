// Package opening prints the timeline with which a run of the harness begins: one client is paused past its lease, first without a guard
// and then with one. It is for a reader who knows none of the harness's terms.
package opening

import (
	"fmt"
	"io"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/redlock"
)

// Scenario is the name of the scenario that the timeline shows.
const Scenario = "gc-pause"

// Introduce prints what the clients are about to do. servers describes the masters, such as "5 Redis servers".
func Introduce(w io.Writer, servers string) {
	fmt.Fprintf(w, "\nKleppmann's pause, running now with Redlock on %s.\n", servers)
	fmt.Fprintln(w, "Two clients each acquire the lock, read a counter from a store, and increment it.")
}

// Print prints the events of one run, and what came of them.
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

// timeline has what the events of a run have shown so far.
type timeline struct {
	guarded bool
	tokens  map[redlock.Token]int // numbered from 1 in the order of the grants, because real tokens have 16 digits

	accepted, lost int // writes
	counter        int
}

// describe returns the text of an event, or "" if the reader does not need the event.
func (t *timeline) describe(e chaos.Event) string {
	switch e.Kind {
	case chaos.Acquired:
		if t.tokens[e.Token] == 0 {
			t.tokens[e.Token] = len(t.tokens) + 1
		}
		if t.guarded {
			return fmt.Sprintf("gets the lock, with token %d", t.tokens[e.Token])
		}
		return "gets the lock"
	case chaos.Read:
		return fmt.Sprintf("reads %d", e.Value)
	case chaos.Began:
		return "is paused, as in a long GC pause"
	case chaos.Expired:
		return "is still paused, and its lock expires"
	case chaos.Ended:
		return "wakes up, and continues as if it still held the lock"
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
