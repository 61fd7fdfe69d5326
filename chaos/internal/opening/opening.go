// Package opening prints the timelines shown at the start of a harness run. In the first two, a
// client is paused past its lease, without a guard and then with one. In the third, a master's clock
// jumps. The output assumes no knowledge of the harness's terminology.
package opening

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
	"github.com/quorumlock/quorumlock/redlock"
)

// The names of the scenarios that the timelines show.
const (
	Scenario  = "gc-pause"
	ClockJump = "clock-jump"
)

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
	t := timeline{guarded: guard != chaos.NoGuard}
	t.print(w, events)
}

// PrintClockJump prints the events of a run of [ClockJump] without a guard, on the given number of
// masters, which servers describes. It prints nothing unless the run lost an update.
func PrintClockJump(w io.Writer, masters int, servers string, events chaos.History) {
	if !slices.ContainsFunc(events, func(e chaos.Event) bool { return e.Lost }) {
		return
	}
	fmt.Fprintln(w, "\nA pause breaks any lock that expires. Kleppmann's example against Redlock itself")
	fmt.Fprintf(w, "is a clock jump. Here is its run on %s, without fencing:\n", servers)
	t := timeline{masters: masters}
	t.print(w, events)
}

// A timeline accumulates state from the events printed so far.
type timeline struct {
	guarded bool
	masters int // needed only if a client is partitioned

	tokens      map[redlock.Token]int    // renumbered from 1 in grant order; real ones have 16 digits
	unreachable map[string][]string      // for each client, the masters that it is partitioned from
	leases      map[string]time.Duration // for each client in its critical section, its lease's end

	accepted, lost int // write counts
	counter        int
}

func (t *timeline) print(w io.Writer, events chaos.History) {
	t.tokens = map[redlock.Token]int{}
	t.unreachable = map[string][]string{}
	t.leases = map[string]time.Duration{}
	for _, e := range events {
		actor := "client " + e.Actor
		if e.FaultName == masterClockJump {
			actor = "master " + e.Actor + "'s clock"
		}
		if text := t.describe(e); text != "" {
			fmt.Fprintf(w, "  %5.2f s  %s %s\n", e.At.Seconds(), actor, text)
		}
	}
	fmt.Fprintf(w, "  => %s\n", t.conclusion())
}

// describe returns a description of e, or "" if e is not worth showing. It also records e's effect
// in t, so it must be called once for each event, in order.
func (t *timeline) describe(e chaos.Event) string {
	switch e.Kind {
	case chaos.Acquired:
		return t.describeGrant(e)
	case chaos.Left:
		delete(t.leases, e.Actor)
	case chaos.Read:
		return fmt.Sprintf("reads %d", e.Value)
	case chaos.Began:
		return t.describeFault(e)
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

func (t *timeline) describeGrant(e chaos.Event) string {
	text := "gets the lock"
	if len(t.unreachable[e.Actor]) > 0 {
		text = fmt.Sprintf("reaches %s, and %s", english.List(t.reachable(e.Actor)), text)
	}
	if t.tokens[e.Token] == 0 {
		t.tokens[e.Token] = len(t.tokens) + 1
	}
	if t.guarded {
		text += fmt.Sprintf(" with token %d", t.tokens[e.Token])
	}
	for _, until := range t.leases {
		if e.At < until {
			text += ": both now hold it"
		}
	}
	t.leases[e.Actor] = e.Until
	return text
}

// masterClockJump is the [chaos.Event.FaultName] of a clock jump on a master.
const masterClockJump = "clock"

func (t *timeline) describeFault(e chaos.Event) string {
	switch {
	case e.Fault == chaos.FaultPause:
		return "is paused, as in a long GC pause"
	case e.Fault == chaos.FaultPartition:
		t.unreachable[e.Actor] = strings.Split(e.Peers, ", ")
		return "is partitioned from " + nameMasters(t.unreachable[e.Actor])
	case e.FaultName == masterClockJump:
		text := fmt.Sprintf("jumps by %g s", e.Amount.Seconds())
		if e.KeyLost {
			text += ", so the lock's key expires there"
		}
		return text
	}
	return ""
}

// reachable returns the masters that client is not partitioned from.
func (t *timeline) reachable(client string) (masters []string) {
	for i := range t.masters {
		if name := string(rune('A' + i)); !slices.Contains(t.unreachable[client], name) {
			masters = append(masters, name)
		}
	}
	return masters
}

func nameMasters(names []string) string {
	if len(names) == 1 {
		return "master " + names[0]
	}
	return "masters " + english.List(names)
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
