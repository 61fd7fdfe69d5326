//go:build unix && !race

package chaos_test

// What properties_test.go asks of a played script, and how it shows one to the reader.

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/check"
	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/chaos/sim"
)

// A run is a script that was played, in the simulation or on servers.
type run struct {
	script script
	lock   string
	guard  chaos.Guard
	where  string

	History chaos.History
	Verdict check.Verdict
	Err     error // why the run shows nothing
}

func simulate(s script, lock string, guard chaos.Guard) run {
	r := run{script: s, lock: lock, guard: guard, where: "the simulation"}
	r.History, r.Verdict, r.Err = sim.Play(s.scenario(), schemeOf(lock), guard, nil)
	return r
}

func (r run) inSimulation() run { return simulate(r.script, r.lock, r.guard) }

// holds reports whether the run was conclusive, and the judge found nothing. Without fencing, that
// excludes two holders. With fencing, it excludes damage, and a token that does not grow. A guard
// that refused every client would pass that, so a guard may refuse only after two clients have met.
func (r run) holds() bool {
	refusesInVain := r.Verdict.Refusals > 0 && r.Verdict.Overlaps == 0
	return r.Verdict.Outcome == chaos.Holds && !refusesInVain
}

func (r run) wasSpoiled() bool { return errors.Is(r.Err, live.ErrBusy) }

func (r run) losesUpdate() bool { return r.Err == nil && r.Verdict.LostUpdates > 0 }

func (r run) refusesWrite() bool { return slices.ContainsFunc(r.History, isRefusedWrite) }

func isRefusedWrite(e chaos.Event) bool { return e.Kind == chaos.Refused && e.Op == chaos.Wrote }

// A verdict is what two runs of one script must have in common.
type verdict struct {
	outcome                   chaos.Outcome
	losesUpdate, refusesWrite bool
}

func (r run) verdict() verdict { return verdict{r.Verdict.Outcome, r.losesUpdate(), r.refusesWrite()} }

// needsFencing reports whether a script loses an update without fencing.
func needsFencing(s script, lock string) bool { return simulate(s, lock, noFencing).losesUpdate() }

// A tally counts the runs of property 2.
type tally struct{ scripts, needFencing int }

func (c *tally) add(r run) {
	c.scripts++
	if needsFencing(r.script, r.lock) {
		c.needFencing++
	}
}

func (c tally) requireThatAFifthNeedsFencing(t *testing.T) {
	t.Helper()
	if 5*c.needFencing < c.scripts {
		t.Fatalf("too few scripts need fencing, so they show nothing.\nTo repeat this: %s", repeatCommand())
	}
}

// fail ends the test with the runs of one script, and the command that repeats them.
func fail(t *testing.T, why string, runs ...run) {
	t.Helper()
	if runs[0].Err != nil {
		why = "the script did not reach its end"
	}
	text := fmt.Sprintf("%s. The script:\n  %s\n", why, strings.Join(runs[0].story(), "\n  "))
	for _, r := range runs {
		text += fmt.Sprintf("Played in %s, with the lock %s and the guard %s:\n%v", r.where, r.lock, r.guard, r.History)
		text += fmt.Sprintf("Verdict: %s %q, error: %v\n", r.Verdict.Outcome, r.Verdict.Summary(), r.Err)
	}
	t.Fatalf("%sTo repeat this: %s", text, repeatCommand())
}

// printStory prints a script in words, and what the servers did without and with fencing.
func printStory(fault action, alone, fenced run) {
	titles := map[action]string{pause: "A garbage collection pause", kill: "A killed master", jump: "A clock jump"}
	lost := alone.History[slices.IndexFunc(alone.History, func(e chaos.Event) bool { return e.Lost })]
	refused := fenced.History[slices.IndexFunc(fenced.History, isRefusedWrite)]

	fmt.Printf("   %s, on %s:\n", titles[fault], alone.where)
	for _, sentence := range alone.story() {
		fmt.Println("    ", sentence)
	}
	fmt.Printf("     => Without fencing, client %s's write causes a LOST UPDATE.\n", lost.Actor)
	fmt.Printf("     => With fencing, client %s's write is REFUSED.\n", refused.Actor)
}

// story returns a sentence for each turn of a client or a master.
func (r run) story() (sentences []string) {
	var actor string
	var phrases []string
	endSentence := func() {
		if last := len(phrases) - 1; last > 0 {
			phrases[last] = "and " + phrases[last]
		}
		if len(phrases) > 0 {
			sentences = append(sentences, actor+" "+strings.Join(phrases, ", ")+".")
		}
	}
	for _, e := range r.History {
		who, phrase := r.describe(e)
		if phrase == "" {
			continue
		}
		if who != actor {
			endSentence()
			actor, phrases = who, nil
		}
		phrases = append(phrases, phrase)
	}
	endSentence()
	return sentences
}

// describe returns no phrase for an event that the story leaves out.
func (r run) describe(e chaos.Event) (who, phrase string) {
	client, master := "Client "+e.Actor, "Master "+e.Actor
	began := func(fault chaos.FaultKind) bool { return e.Kind == chaos.Began && e.Fault == fault }
	switch {
	case began(chaos.FaultPartition):
		cuts := r.script.cuts[e.Actor[0]-'1']
		return client, "is cut off from " + strings.Join(slices.Sorted(slices.Values(cuts)), " and ")
	case began(chaos.FaultPause):
		return client, "is paused past its lease"
	case began(chaos.FaultKill):
		return master, "is killed, and restarts empty"
	case began(chaos.FaultClock):
		return "The clock of master " + e.Actor, "jumps ahead, so its keys expire"
	case e.Kind == chaos.Acquired:
		return client, "gets the lock"
	case e.Kind == chaos.Denied:
		return client, "does not get the lock"
	case e.Kind == chaos.Read:
		return client, fmt.Sprintf("reads %d", e.Value)
	case e.Kind == chaos.Checked:
		return client, "checks its lease"
	case e.Kind == chaos.Wrote:
		return client, fmt.Sprintf("writes %d", e.Value)
	case e.Kind == chaos.Refused:
		return client, "is refused"
	}
	return "", ""
}
