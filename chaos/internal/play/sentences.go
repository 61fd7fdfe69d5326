package play

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
)

// narrate returns the sentence shown when playback reaches e. The inside argument holds the grants
// of the clients that are in the critical section after e.
func (r *Run) narrate(e Event, inside check.Holders) string {
	subject := subjectOf(e.Actor)
	switch {
	case e.Extension:
		return subject + " continues its work, because its extension succeeded."
	case e.Kind == chaos.Acquired:
		return subject + " " + r.narrateGrant(e)
	case e.TooLate:
		return subject + " checks the elapsed time, sees that its lease has expired, and refuses the grant."
	case e.Kind == chaos.Denied:
		return statement(subject, clientError.ReplaceAllString(e.Text, "$1"))
	case e.Kind == chaos.Expired:
		return fmt.Sprintf("Client %s's lease expires.", e.Actor)
	case e.Kind == chaos.Read:
		return fmt.Sprintf("%s reads %d from the database.", subject, e.Value)
	case e.Lost:
		return fmt.Sprintf("%s writes %d over a value it never read. An update is lost.", subject, e.Value)
	case e.Stale:
		return fmt.Sprintf("%s writes %d with a stale token, and the database accepts it.", subject, e.Value)
	case e.Kind == chaos.Wrote:
		return fmt.Sprintf("%s writes %d to the database.", subject, e.Value)
	case e.Kind == chaos.Refused:
		return r.narrateRefusal(e)
	case e.Kind == chaos.Began && e.Fault == chaos.FaultPause && holdsLease(inside, e.Actor):
		return subject + " is paused, as in a long GC pause. Its lease keeps running."
	case e.FaultName == "amnesia" || e.FaultName == "restart-empty":
		return subject + " restarts empty." + r.narrateLostKey(e, inside)
	case e.Fault != "":
		what, _, _ := strings.Cut(e.Text, ": ") // drop the evidence that the fault took effect
		return statement(subject, plainWords.Replace(what)) + r.narrateLostKey(e, inside)
	}
	return statement(subject, e.Text)
}

// clientError matches an acquire error from package redlock, capturing the reason without its
// details.
var clientError = regexp.MustCompile(`(?s)redlock: acquire "[^"]*": (.*?)(?:[,:] .*| \(.*|$)`)

var plainWords = strings.NewReplacer(
	" (SIGSTOP)", "",
	" (SIGCONT)", "",
	" (SIGKILL)", "",
	fmt.Sprintf("at breakpoint %q while acquiring the lock", chaos.FirstAnswer), "before it reads the reply to its lock request",
)

func holdsLease(inside check.Holders, client string) bool {
	return slices.ContainsFunc(inside, func(grant chaos.Event) bool {
		return grant.Actor == client && grant.Until != 0
	})
}

func subjectOf(actor string) string {
	switch {
	case actor == "":
		return ""
	case actor >= "A": // masters are named by letters, clients by numbers
		return "Master " + actor
	}
	return "Client " + actor
}

// statement turns an event's text, which may already have its own subject, into a sentence.
func statement(subject, text string) string {
	switch {
	case subject == "":
		return strings.ToUpper(text[:1]) + text[1:] + "."
	case strings.HasPrefix(text, "its "), strings.HasPrefix(text, "the "):
		return subject + ": " + text + "."
	}
	return subject + " " + text + "."
}

func (r *Run) narrateGrant(e Event) string {
	text := "gets the lock"
	var masters []string
	for _, k := range r.Trace.Keys {
		if k.Client == e.Actor && k.From <= e.At && e.At < k.To {
			masters = append(masters, k.Master)
		}
	}
	slices.Sort(masters)
	if masters = slices.Compact(masters); len(masters) > 1 {
		text += " from masters " + strings.Join(masters, ", ")
	}
	if e.Token != 0 {
		text += fmt.Sprintf(", with token %d", e.Token)
	}
	if e.Clash {
		return text + ". But another client has not finished its work."
	}
	return text + "."
}

func (r *Run) narrateRefusal(e Event) string {
	op := "write"
	if e.Op == chaos.Read {
		op = "read"
	}
	text := fmt.Sprintf("The database refuses the %s from client %s", op, e.Actor)
	if e.SameToken {
		return fmt.Sprintf("%s, because another holder has already used token %d.", text, e.Token)
	}
	if r.Plan.Guard.UsesTokens() {
		return fmt.Sprintf("%s, because it has seen a token larger than %d.", text, e.Token)
	}
	return text + "."
}

// narrateLostKey returns a sentence naming the holder whose key was removed by the master fault e,
// or "" if there is none.
func (r *Run) narrateLostKey(e Event, inside check.Holders) string {
	stillDown := e.FaultName == "kill" // whether it loses the key depends on how it restarts
	for _, k := range r.Trace.Keys {
		if k.Master == e.Actor && k.To == e.At && k.Fault != "" && !stillDown && holdsLease(inside, k.Client) {
			return fmt.Sprintf(" It no longer has client %s's key.", k.Client)
		}
	}
	return ""
}
