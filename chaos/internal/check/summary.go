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
		Count{v.MailedTwice, "email sent twice", "emails sent twice"},
		Count{v.Deadlocks, "client never got the lock", "clients never got the lock"},
		Count{N: btoi(v.Stall != ""), One: "client " + string(v.Stall)},
		Count{v.Lingering, "dead client's lock not freed in time", "dead clients' locks not freed in time"},
		Count{v.Overdue, "grant after its lease expired", "grants after their leases expired"},
		Count{v.Orphans, "master with an orphaned key", "masters with an orphaned key"},
		Count{v.DoubleGrants, "grant while the lock was held", "grants while the lock was held"},
		Count{v.Mistakes, "bug in the lock", "bugs in the lock"},
		Count{v.TokenFaults, "duplicate or out-of-order token", "duplicate or out-of-order tokens"},
	)
}
