package odds

import (
	"fmt"
	"math"
	"time"

	"github.com/quorumlock/quorumlock/chaos/internal/english"
)

// Advice is a recommendation (Take) on one topic (Case), with supporting reasons (Why).
type Advice struct {
	Case string `json:"case"`
	Take string `json:"take"`
	Why  string `json:"why"`

	Command string `json:"command,omitempty"` // shell command line; no argument contains a space
}

const verdictCase = "For your numbers"

// UsesRedis reports whether the advice recommends a Redis-based lock. If not, the grids are
// irrelevant to the user.
func (t Table) UsesRedis() bool { return t.Numbers.Data != OneDatabase }

// Advice returns the recommended setup, followed by the answers to the questions and the
// recommended settings. It discusses cost only if the user specified one. If [Table.UsesRedis] is
// false, only the answer about the data follows the setup. The recommendation and the settings must
// fit on one screen together.
func (t Table) Advice() []Advice {
	n := t.Numbers
	if !t.UsesRedis() {
		return n.adviceForDatabase()
	}
	c := n.choose()
	lease, aboutLease := n.leaseFor(c)
	verdict := english.Sentences(n.servers(c), n.protection(), n.otherElections(), n.congestion(), aboutLease)
	all := []Advice{{Case: verdictCase, Take: verdict}, n.aboutData(), n.aboutAvailability(c, lease)}
	if n.hasCost {
		all = append(all, n.aboutCost(c))
	}
	advised := n
	advised.Lease = lease
	if n.GoOn == "" && n.mayFailOpen() { // the verdict assumes this answer, so the settings must too
		advised.GoOn = WithOneDown
	}
	return append(all,
		Advice{Case: "Set on the servers", Take: advised.serverSettings(c.row)},
		Advice{Case: "Set in the client", Take: advised.clientSettings(c.row)},
		advised.aboutCommand(c.row))
}

func (n Numbers) adviceForDatabase() []Advice {
	verdict := "No Redis: use optimistic locking, or the database's own lock."
	method := "Put the version or another condition into the UPDATE. " +
		"For longer work, acquire a lock with SELECT … FOR UPDATE on a row that always exists, or an advisory lock"
	if n.Shape != Random { // all clients start the same work, so a lock must pick one
		verdict = "No Redis: use the database's own lock."
		method = "Use an advisory lock"
	}
	repeatWarning := ""
	if n.Shape == Cron { // the database's lock has no minimum hold
		repeatWarning = checkIfDone
	}
	return []Advice{
		{Case: verdictCase, Take: verdict},
		{
			Case: dataQuestion,
			Take: english.Sentences("Yes, in one database.", method+".", repeatWarning, "Write on the connection that holds the lock."),
			Why:  "Side effects outside the database, such as an email, must still be idempotent.",
		},
	}
}

// title returns the name that the advice uses for a row of independent masters.
func (r Row) title() string { return "Redlock on " + r.Name }

// servers states the chosen setup and the reason for it. The text has to stand alone, because some
// users read nothing else.
func (n Numbers) servers(c choice) string {
	const splitBrain = "With failover, a partition can leave two masters granting the lock; min-replicas-to-write limits that."
	switch {
	case c.byCost():
		return c.row.title() + ". The double runs that Redlock avoids cost more than its servers."
	case c.row.isRedlock() && n.GoOn == WithTwoDown:
		return english.Sentences(c.row.title()+". Locking must stay available while two servers are down.", n.needsLock())
	case c.row.isRedlock():
		return english.Sentences(c.row.title()+". Locking must stay available, and cannot wait for a failover.", n.needsLock())
	case c.needsSettings:
		return "Keep your Sentinel or managed Redis if you can apply the settings. With none of them, " +
			n.redlock().title() + " costs less. " + splitBrain
	case c.row.Sentinel:
		return "Keep your Sentinel or managed Redis. Locking can wait for its failover, so you do not need Redlock. " + splitBrain
	case n.GoOn == MayStop:
		return "One Redis. Locking may stop while it is down, so you do not need Redlock."
	case n.mayFailOpen():
		return "One Redis, and keep working without the lock while it is down. Two holders only waste work, so you do not need Redlock."
	}
	return english.Sentences("One Redis, or "+n.redlock().title()+" if locking cannot wait for a failover.", splitBrain, n.needsLock())
}

// needsLock explains why work cannot continue without the lock even though a second holder would
// only waste effort. It returns "" if that does not apply.
func (n Numbers) needsLock() string {
	switch {
	case n.Data != NoDamage:
		return ""
	case n.Shape == Leader:
		return "A leader cannot work without its lock."
	case n.Shape == Cron:
		return "A job under redlock run cannot work without its lock."
	}
	return ""
}

// protection describes how to protect the data, beyond using the lock.
func (n Numbers) protection() string {
	const check = "use optimistic locking, or check the fencing token on each read and write."
	switch n.Data {
	case NoDamage:
		return ""
	case Guarded:
		return "More servers will not protect your data: " + check
	case Unguarded:
		return "More servers will not stop a paused holder, so make the job idempotent."
	}
	return "If two holders can corrupt data, no lock is enough: " + check
}

// otherElections discourages users from setting up Redis for leader election if their platform
// already provides it.
func (n Numbers) otherElections() string {
	if n.Shape != Leader {
		return ""
	}
	return "If you run Kubernetes or etcd, elect the leader there instead."
}

// congestion returns a warning if the lock is so busy that most jobs have to wait for it.
func (n Numbers) congestion() string {
	if !n.congested() {
		return ""
	}
	return fmt.Sprintf("The lock is in use %s %% of the time, so split it, or batch the jobs.", Count(100*n.load()))
}

func (n Numbers) congested() bool { return n.queues() && n.Shape == Random && n.load() > 0.5 }

// aboutData returns the advice for dataQuestion.
func (n Numbers) aboutData() Advice {
	a := Advice{Case: dataQuestion}
	switch n.Data {
	case NoDamage:
		a.Take = "No, so the resource needs no check."
	case Unguarded:
		a.Take = "Yes, and a lock only makes that less likely. Send an idempotency key, or record each action under a unique key before you send it."
	default:
		a.Take = "Optimistic locking protects data with any client. Fencing (package fence) needs a token, which redsync and the published Redlock algorithm lack."
		a.Why = "Fencing works on one Redis too. After data loss, quorumlock's tokens rely on the servers' clocks, and can repeat. " +
			"A guard that gets the lock's context still protects the data, but may refuse the rightful holder."
	}
	return a
}

// aboutAvailability returns the advice for goOnQuestion, given the advised lease.
func (n Numbers) aboutAvailability(c choice, lease time.Duration) Advice {
	a := Advice{Case: goOnQuestion}
	switch {
	case c.row.isRedlock():
		a.Take = "Redlock needs only a majority of its independent servers. One faulty server breaks it only if the holder has a bare majority. Spread the servers over three zones."
	case n.GoOn == MayStop:
		a.Take = "No. While Redis is down, no client gets the lock."
		if n.hold() > lease {
			a.Why = "Meanwhile a holder cannot extend its lease and may lose the lock."
		}
	case n.GoOn == AfterFailover: // the advised lease outlasts the failover if the job needs extensions
		a.Take = fmt.Sprintf("Locking stops for about %s while Sentinel fails over. A failover can lose locks, which can result in two holders.",
			roughly(n.failover()))
	case n.mayFailOpen():
		a.Take = "No, because the work can continue without the lock. While Redis is down, jobs with the same lock can run at the same time."
	default:
		a.Take = fmt.Sprintf("A Sentinel failover takes about %s and can lose locks. Redlock needs no failover.",
			roughly(n.failover()))
	}
	if c.least.isRedlock() && n.Data == NoDamage && n.Shape == Cron {
		a.Why = "A Go program that schedules the job itself can keep working without the lock, and then needs only one Redis."
	}
	return a
}

// aboutCost returns the advice for costQuestion.
func (n Numbers) aboutCost(c choice) Advice {
	n = n.withProposedLease(c.least) // as in the comparison
	a := Advice{Case: costQuestion}
	if c.least.isRedlock() {
		a.Take = "That does not change the choice, because you need these masters for availability anyway."
		return a
	}
	verdict := "Redlock does not pay for itself"
	switch {
	case c.byCost():
		verdict = "Redlock pays for itself"
	case c.needsSettings:
		verdict += " if you can apply the settings below"
	case n.GoOn == "" && !n.mayFailOpen():
		verdict += " if locking may stop"
	}
	other := "one Redis"
	if c.least.Sentinel {
		other = "your Sentinel or managed Redis"
	}
	a.Take = fmt.Sprintf("At a cost of %s per double run, %s. Compared with %s, Redlock avoids %s, and its servers cost %s more a year.",
		plain(n.Cost), verdict, other, doubleRunsText(c.avoided), plain(c.extra))
	assumption := "The comparison assumes the recommended settings, and outages"
	if c.needsSettings {
		a.Take += fmt.Sprintf(" With none of the settings, Redlock avoids %s.",
			doubleRunsText(c.avoidedWithoutSettings))
		assumption = "Both figures assume outages"
	}
	a.Why = fmt.Sprintf("%s of %s. In the calculation, each master %s. Pauses do not count, because Redlock does not help against them.",
		assumption, Duration(n.Outage), n.howOften(c.counted))
	if n.waitersMissClockJumps() && n.frequency(ClockJump) > 0 {
		a.Why += fmt.Sprintf(" Clock jumps do not count either, because the %s lease gives only an upper bound for them.",
			Duration(n.Lease))
	}
	return a
}

// howOften completes "each master ..." with the frequencies of two or more faults.
func (n Numbers) howOften(faults []Fault) string {
	verbs := [faultCount]string{
		Restart:   "restarts",
		PowerLoss: "loses power",
		Death:     "dies",
		Cut:       "is partitioned",
		ClockJump: "has a clock jump",
	}
	var parts []string
	for _, f := range faults {
		switch times := n.frequency(f); {
		case times == 0 && f == Cut:
			parts = append(parts, "is never partitioned")
		case times == 0:
			parts = append(parts, "never "+verbs[f])
		case times == 1:
			parts = append(parts, verbs[f]+" once a year")
		default:
			parts = append(parts, verbs[f]+" "+plain(times)+" times a year")
		}
	}
	return english.List(parts)
}

// doubleRunsText describes a yearly rate of double runs using whole numbers.
func doubleRunsText(perYear float64) string {
	switch {
	case perYear < minAvoidedPerYear:
		return "almost no double runs"
	case perYear >= 1.5:
		return "about " + Count(math.Round(perYear)) + " double runs a year"
	case 1/perYear >= 1.5:
		return "about one double run every " + Count(math.Round(1/perYear)) + " years"
	}
	return "about one double run a year"
}
