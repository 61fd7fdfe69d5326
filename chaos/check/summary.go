package check

import "fmt"

// A Count is a number of findings, with singular and plural descriptions.
type Count struct {
	N         int
	One, Many string
}

// Summarize returns a phrase for each nonzero count.
func Summarize(counts ...Count) (texts []string) {
	for _, c := range counts {
		switch {
		case c.N == 1:
			texts = append(texts, "1 "+c.One)
		case c.N > 1:
			texts = append(texts, fmt.Sprintf("%d %s", c.N, c.Many))
		}
	}
	return texts
}

// Summary returns a phrase for each kind of finding in v.
func (v Verdict) Summary() []string {
	return append(Summarize(
		Count{v.Overlaps, "overlap", "overlaps"},
		Count{v.LostUpdates, "lost update", "lost updates"},
		Count{v.StaleWrites, "stale write accepted", "stale writes accepted"},
		Count{v.Repeated, "value written twice", "values written twice"},
		Count{v.Refusals, "operation refused", "operations refused"},
	), v.LockFailures()...)
}

// LockFailures returns a phrase for each kind of failure in v that is invisible to the resource.
func (v Verdict) LockFailures() []string {
	return Summarize(
		Count{v.MailedTwice, "mail sent twice", "mails sent twice"},
		Count{v.Deadlocks, "client never got the lock", "clients never got the lock"},
		Count{N: btoi(v.Stall != ""), One: "client " + string(v.Stall)},
		Count{v.Lingering, "lock of a dead client not free in time", "locks of dead clients not free in time"},
		Count{v.Overdue, "grant after its validity", "grants after their validity"},
		Count{v.Orphans, "master with an orphaned key", "masters with an orphaned key"},
		Count{v.DoubleGrants, "grant of a lock that was held", "grants of a lock that was held"},
		Count{v.Mistakes, "mistake of the lock", "mistakes of the lock"},
		Count{v.TokenFaults, "token not unique or out of order", "tokens not unique or out of order"},
	)
}
