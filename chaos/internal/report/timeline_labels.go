package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
	"github.com/quorumlock/quorumlock/chaos/internal/infer"
	"github.com/quorumlock/quorumlock/chaos/internal/play"
	"github.com/quorumlock/quorumlock/redlock"
)

// A label is a few words below a marker. Labels let a reader follow a timeline without its
// sentences.
type label struct{ Class, Text string }

// A labeler labels the events of a run, which it must observe in order.
type labeler struct {
	guard   chaos.Guard
	tokens  play.ShortTokens
	holders check.Holders
	asking  map[string]bool         // clients that are waiting for the masters' answer
	largest map[int16]redlock.Token // by slot: the token with which the guard compares
	written map[int16]chaos.Event   // by slot: the latest accepted write
}

func newLabeler(guard chaos.Guard, tokens play.ShortTokens) *labeler {
	return &labeler{
		guard: guard, tokens: tokens,
		asking: map[string]bool{}, largest: map[int16]redlock.Token{}, written: map[int16]chaos.Event{},
	}
}

// observe returns the labels of e, which belong to its actor or, for a read or a write, to the
// resource.
func (l *labeler) observe(e chaos.Event) []label {
	overlaps := l.holders.Observe(e) > 0
	switch e.Kind {
	case chaos.Asked:
		l.asking[e.Actor] = true
	case chaos.Acquired, chaos.Denied, chaos.GaveUp:
		l.asking[e.Actor] = false
		if overlaps {
			return []label{{"overlap", l.overlap(e)}}
		}
		if e.TooLate {
			return []label{{"refused", "refuses the grant: its lease has already expired"}}
		}
	case chaos.Checked:
		return []label{{Text: "checks its lease"}}
	case leaseOver, chaos.Expired:
		return []label{{Text: "lease expires"}}
	case chaos.Began, chaos.Died:
		return []label{{faultClass(e), l.began(e) + keyLoss(e)}}
	case chaos.Ended:
		return []label{{faultClass(e), ended(e)}}
	case chaos.Read:
		if l.guard == chaos.GuardReadsWrites {
			l.largest[e.Slot] = max(l.largest[e.Slot], e.Token)
		}
	case chaos.Wrote:
		labels := l.corruption(e)
		l.largest[e.Slot] = max(l.largest[e.Slot], e.Token)
		l.written[e.Slot] = e
		return labels
	case chaos.Refused:
		if e.SameToken {
			return []label{{"refused", "refused: another holder has used token " + l.token(e.Token)}}
		}
		if largest := l.largest[e.Slot]; l.guard.UsesTokens() && 0 < e.Token && e.Token < largest {
			return []label{{"refused", fmt.Sprintf("refused: token %s is smaller than %s", l.token(e.Token), l.token(largest))}}
		}
		return []label{{"refused", "refused"}}
	}
	return nil
}

func (l *labeler) token(t redlock.Token) string { return l.tokens.Shorten(fmt.Sprint(t)) }

// overlap describes a grant that was made while another client held the lock.
func (l *labeler) overlap(grant chaos.Event) string {
	repeated := slices.ContainsFunc(l.holders, func(other chaos.Event) bool {
		bothRead := grant.Reader && other.Reader // readers are meant to share a token
		return sharesToken(grant, other) && !bothRead
	})
	if len(l.holders) > 2 {
		return fmt.Sprintf("%d holders", len(l.holders)) + textIf(repeated, ", a repeated token")
	}
	return "two holders" + textIf(repeated, ", same token")
}

// sharesToken reports whether a and b come from different clients with the same token.
func sharesToken(a, b chaos.Event) bool {
	return a.Actor != b.Actor && a.Slot == b.Slot && a.Token != 0 && a.Token == b.Token
}

// corruption describes the harm that an accepted write caused.
func (l *labeler) corruption(write chaos.Event) (labels []label) {
	previous, known := l.written[write.Slot]
	if write.Lost && l.guard.UsesTokens() && sharesToken(write, previous) {
		labels = append(labels, label{"overlap", "accepted: same token"})
	}
	if write.Lost {
		victim := textIf(known, ": overwrites client "+previous.Actor+"'s write")
		labels = append(labels, label{"damage", "lost update" + victim})
	}
	if write.Stale {
		labels = append(labels, label{"damage", "stale write"})
	}
	return labels
}

const restartsEmpty = "restarts empty, without the lock's key"

// faultLabels maps the name of a fault to the label of its injection.
var faultLabels = map[string]string{
	"pause":         "paused",
	"suspend":       "suspended",
	"hang":          "hangs",
	"kill":          "killed",
	"crash":         "killed",
	"restart":       "restarts",
	"amnesia":       restartsEmpty,
	"restart-empty": restartsEmpty,
	"flush":         "runs FLUSHALL",
	"out-of-memory": "evicts keys",
	"power-loss":    "loses power",
	"evict":         "evicts keys",
	"drop-key":      "loses the lock's key",
	"fail-writes":   "rejects writes",
	"slow":          "clock rate changes",
	"counter":       "counter is ahead",
	"isolate":       "partitioned from the other servers",
	"resync":        "its replicas copy its empty data",
	"lose-reply":    "a reply will be lost",
	"cut-replica":   "cannot reach its replica",
	failedOver:      "fails over to its replica",
}

// began describes the injection of a fault. A stored story may record only the fault's kind.
func (l *labeler) began(e chaos.Event) string {
	holds := slices.ContainsFunc(l.holders, func(grant chaos.Event) bool { return grant.Actor == e.Actor })
	switch {
	case e.Fault == chaos.FaultPartition && e.Peers != "":
		return "cannot reach " + peers(e) + textIf(holds, " to extend its lease")
	case e.Fault == chaos.FaultPause && l.asking[e.Actor]:
		return "paused while acquiring"
	case infer.IsJump(e):
		return "clock jumps " + textIf(e.Amount > 0, "+") + e.Amount.String()
	case sendsLateWrite(e):
		return "sends a write, which the network delays"
	}
	return cmp.Or(faultLabels[e.FaultName], e.FaultName, string(e.Fault), "fault")
}

// peers names the masters from which a partition separates the actor of e.
func peers(e chaos.Event) string {
	return "master" + textIf(strings.Contains(e.Peers, ","), "s") + " " + e.Peers
}

// keyLoss returns the clause that reports the loss of the lock's key, or "" if none was seen.
func keyLoss(e chaos.Event) string {
	if e.Fault == chaos.FaultClock {
		return textIf(e.KeyLost, ": the lock's key expires early")
	}
	return textIf(e.KeyLost, ": the lock's key is lost")
}

// ended describes the end of a fault.
func ended(e chaos.Event) string {
	switch {
	case e.FaultName == "amnesia":
		return restartsEmpty
	case e.Fault == chaos.FaultKill:
		return "restarts"
	case e.Fault == chaos.FaultPause:
		return "resumes"
	case e.Fault == chaos.FaultPartition && e.Peers != "":
		return "reaches " + peers(e) + " again"
	}
	return "fault ends"
}

// guardChecks maps each guard to the heading of the resource's column.
var guardChecks = map[chaos.Guard]string{
	chaos.NoGuard:          "checks nothing",
	chaos.GuardWrites:      "checks tokens of writes",
	chaos.GuardReadsWrites: "checks tokens",
	chaos.GuardCAS:         "checks versions",
	chaos.GuardMark:        "checks its mark",
}
