package check

import (
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// eachUnheld calls report for each interval during which clients waited for a lock that no client
// held. An interval counts only if it ends with a client acquiring the lock or giving up. It is
// discarded if the last waiter dies or is denied, since a denial may be due to an unrelated fault.
//
// A dead client does not count as a holder, so the interval after its death measures how long its
// lease blocked the others. The death argument is true if any holder, not necessarily the last, has
// died since the previous report.
func eachUnheld(h chaos.History, report func(d time.Duration, death bool)) {
	var since time.Duration
	unheld, death := false, false
	inside, waiting := map[string]bool{}, map[string]bool{}
	for _, e := range h {
		switch e.Kind {
		case chaos.Asked:
			waiting[e.Actor] = true
		case chaos.Acquired:
			inside[e.Actor] = true
			delete(waiting, e.Actor)
		case chaos.Denied, chaos.GaveUp:
			delete(waiting, e.Actor)
		case chaos.Left:
			delete(inside, e.Actor)
		case chaos.Died:
			death = death || inside[e.Actor]
			delete(inside, e.Actor)
			delete(waiting, e.Actor)
		default:
			continue
		}
		if unheld && (e.Kind == chaos.Acquired || e.Kind == chaos.GaveUp) {
			report(e.At-since, death)
			death = false
		}
		if unheldNow := len(inside) == 0 && len(waiting) > 0; unheldNow != unheld {
			unheld, since = unheldNow, e.At
		}
	}
}
