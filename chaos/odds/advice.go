package odds

import (
	"fmt"
	"math"
	"strings"
)

// Advice is a recommendation for one case, and what supports it.
type Advice struct {
	Case string `json:"case"`
	Take string `json:"take"`
	Why  string `json:"why"`

	Command string `json:"command,omitempty"` // one line for a shell; no word of it has a space
}

// ProtectsData is the case of the advice about guards.
const ProtectsData = dataQuestion

// howManyMasters tells the numbers of masters apart. The README has the same words.
const howManyMasters = "To go on without one server, take three masters; five go on without two."

// Survival compares numbers of masters. Its second sentence is about a setup that also goes on while two masters are down.
//
// Deprecated: The advice does not use this text. Read [Advice].Why instead.
const Survival = "Three masters go on while one is down, and five while two are down. " +
	"It takes six to also survive one that loses its data or has a wrong clock."

const verdictCase = "For your numbers"

// UsesRedis reports whether the advice is a lock on Redis. If it is not, the grids do not concern the reader.
func (t Table) UsesRedis() bool { return t.Numbers.Data != OneDatabase }

// Advice returns what to take, then the answers to the questions, and then the settings. It speaks of the cost only if the team gave one.
func (t Table) Advice() []Advice {
	n := t.Numbers
	if !t.UsesRedis() {
		return n.adviceForDatabase()
	}
	c := n.choose()
	lease, aboutLease := n.proposeLease(c.row)
	all := []Advice{{Case: verdictCase, Take: sentences(n.servers(c), n.protection(), n.otherElections(), n.congestion(), aboutLease)}, n.aboutData(), n.aboutGoingOn(c)}
	if n.hasCost {
		all = append(all, n.aboutCost(c))
	}
	advised, row := n.withLease(lease, c.row)
	return append(all,
		Advice{Case: "Set on the servers", Take: advised.serverSettings(row)},
		Advice{Case: "Set in the client", Take: advised.clientSettings(row)},
		advised.aboutCommand(row))
}

func (n Numbers) adviceForDatabase() []Advice {
	verdict := "No Redis: use a conditional update, or the database's own lock."
	how := "Put the condition into the UPDATE, or use a unique index. For longer work, take a lock with SELECT … FOR UPDATE, or an advisory lock"
	if n.Shape != Random { // all clients start the same work, so a lock must pick one
		verdict, how = "No Redis: use the database's own lock.", "Take an advisory lock"
	}
	repeat := ""
	if n.Shape == Cron { // the database's lock has no minimum hold
		repeat = checkIfDone
	}
	all := []Advice{
		{Case: verdictCase, Take: verdict},
		{
			Case: dataQuestion, Take: sentences("Yes, in one database.", how+".", repeat, "Write on the connection that holds the lock."),
			Why: "If that connection ends, the client loses the lock, but it also cannot write any more. " +
				"A paused holder keeps the lock, so the other clients must wait for it. " +
				"Effects outside of the database, such as a mail, must still be safe to repeat.",
		},
		{Case: goOnQuestion, Take: "That does not change the choice, because the lock is available whenever the data is."},
	}
	if n.hasCost {
		all = append(all, Advice{Case: costQuestion, Take: "That does not change the choice, because the database's lock needs no further server."})
	}
	return all
}

// title returns the name of independent masters in the advice.
func (r Row) title() string { return "Redlock on " + r.Name }

// servers returns the choice and its reason, for the reader who reads nothing else.
func (n Numbers) servers(c choice) string {
	switch {
	case c.byCost():
		return c.row.title() + ". The double runs that Redlock avoids cost more than its servers."
	case c.row.isRedlock() && n.GoOn == WithTwoDown:
		return c.row.title() + ". Locking must go on while two servers are down, and that takes five servers."
	case c.row.isRedlock():
		return c.row.title() + ". Locking must go on while a server is down, and that takes three servers."
	case c.needsSettings:
		return "Keep your Sentinel or managed Redis if you can apply the recommended settings. Otherwise take " + n.redlock().title() +
			", because the double runs would then cost more than Redlock's servers."
	case c.row.Sentinel:
		return "Keep your Sentinel or managed Redis. You can wait for its failover, so you do not need Redlock."
	case n.failsOpen(c.row):
		return "One Redis, and do the work without the lock while it is down. Two holders only waste work, so you do not need Redlock."
	case n.GoOn == MayStop:
		return "One Redis. Locking may stop while it is down, so you do not need Redlock."
	case n.mayFailOpen():
		return "One Redis. Two holders only waste work, so you do not need Redlock."
	}
	return "One Redis if locking may stop while its server is down, otherwise " + n.redlock().title() + "."
}

// protection returns what the data needs besides the lock.
func (n Numbers) protection() string {
	switch n.Data {
	case NoDamage:
		return ""
	case Guarded:
		return "The resource must check the lock's token, because no number of servers stops a paused holder."
	case Unguarded:
		return "Make the work safe to repeat, because no number of servers stops a paused holder."
	}
	return "If two holders would damage data, the resource must also check the lock's token."
}

// otherElections keeps a team from setting up Redis for what its platform already offers.
func (n Numbers) otherElections() string {
	if n.Shape != Leader {
		return ""
	}
	return "If you already run Kubernetes or etcd, elect the leader with a Kubernetes Lease or with etcd instead, which needs no new server."
}

// congestion warns of a lock that is so busy that jobs wait for it more often than not.
func (n Numbers) congestion() string {
	if !n.congested() {
		return ""
	}
	return fmt.Sprintf("The lock is in use %s %% of the time, so jobs queue up whichever servers you take. "+
		"Split the lock, or batch the jobs.", Count(100*n.load()))
}

func (n Numbers) congested() bool { return n.queues() && n.Shape == Random && n.load() > 0.5 }

func (n Numbers) aboutData() Advice {
	a := Advice{Case: dataQuestion, Why: fmt.Sprintf("Neither Redlock nor one Redis protects the data by itself, because a holder that is paused "+
		"past its lease of %s goes on working after the next client has got the lock.", Duration(n.Lease))}
	switch n.Data {
	case NoDamage:
		a.Take, a.Why = "No, so the lock only saves work, and the resource needs no check.", ""
	case Guarded:
		a.Take = "Yes, so send the lock's token with each read and write, and let the resource refuse older tokens (package fence). " +
			"A conditional write, for example with If-Match, can take the place of the token."
	case Unguarded:
		a.Take = "Yes, and the resource checks no token, so a lock only makes the damage rare. Send an idempotency key if the resource takes one. " +
			"If not, record each action under a unique key in a database before you send it, and later look into each record that has no result. " +
			"If the work writes a file, give each version a new name, and store the current name in a database with a conditional update."
	default:
		a.Take = "If so, the resource must check the token of each read and write. If all the data is in one database, you need no Redis: " +
			"use a conditional update, or the database's own lock."
	}
	return a
}

func (n Numbers) aboutGoingOn(c choice) Advice {
	const masters = "Masters are independent Redis servers, and a majority of them must grant each lock."
	a := Advice{Case: goOnQuestion}
	switch {
	case n.failsOpen(c.row):
		a.Take = "The work must go on, but it can do so without the lock. While Redis is down, jobs with the same lock can run at the same time."
		if n.Shape == Cron {
			a.Take = fmt.Sprintf("The work must go on, but it can do so without the lock. While Redis is down, all %d clients run each job.", n.Clients)
		}
		a.Why = "Take " + n.redlock().title() + " only if your systems cannot carry that load."
	case n.GoOn == WithTwoDown:
		a.Take = "Yes, even while two servers are down, so run five masters. " + masters
		a.Why = "Put at most two masters into each zone, so that locking also survives the loss of a zone."
	case n.GoOn == WithOneDown:
		a.Take = "Yes, so run three masters. " + masters
		a.Why = "Put each master into a zone of its own, so that locking also survives the loss of a zone."
	case c.byCost():
		a.Take = "The cost of double runs already calls for three masters, which also keep locking while one is down. " + masters
	case n.GoOn == MayStop:
		a.Take = "No, so one Redis is enough. While it is down, no client gets the lock."
		a.Why = n.cannotExtend()
	case n.GoOn == AfterFailover:
		a.Take = fmt.Sprintf("Locking can wait for the failover. That takes about %s if Sentinel's down-after is %s.", roughly(n.failover()), Duration(n.DownAfter))
		a.Why = sentences(n.cannotExtend(), "A failover can cause two holders, because the replica may not have received the lock yet.")
	case n.mayFailOpen():
		a.Take = "If the work cannot wait for the repair, do it without the lock while Redis is down."
	default:
		a.Take = "If so, take Redlock on three masters. " + masters + " If locking can wait for the repair, one Redis is enough."
		if failover := n.chooseFor(AfterFailover); !failover.byCost() && !failover.needsSettings {
			a.Take += fmt.Sprintf(" If you already run Sentinel or a managed Redis, and locking can wait about %s for its failover, keep it.", roughly(n.failover()))
		}
		a.Why = howManyMasters
	}
	return a
}

// cannotExtend warns that an outage also interrupts work that depends on extensions.
func (n Numbers) cannotExtend() string {
	if n.hold() <= n.Lease {
		return ""
	}
	return fmt.Sprintf("A holder cannot extend its lease of %s during that time, so it may lose the lock in the middle of its work.", Duration(n.Lease))
}

func (n Numbers) aboutCost(c choice) Advice {
	a := Advice{Case: costQuestion}
	if c.least.isRedlock() {
		a.Take = "That does not change the choice. You need these masters so that locking goes on, and more masters do not help against a pause."
		return a
	}
	pays := "Redlock does not pay for itself"
	switch {
	case c.byCost():
		pays = "Redlock pays for itself"
	case c.needsSettings:
		pays += " if you can apply the settings below"
	case n.GoOn == "" && !n.mayFailOpen():
		pays += " if locking may stop"
	}
	other := "one Redis"
	if c.least.Sentinel {
		other = "your Sentinel or managed Redis"
	}
	a.Take = fmt.Sprintf("At a cost of %s per double run, %s. Compared with %s, Redlock avoids %s, and its servers cost %s more a year.",
		plain(n.Cost), pays, other, doubleRunsText(c.avoided), plain(c.extra))
	assumes := "The comparison assumes the recommended settings, and outages"
	if c.needsSettings {
		a.Take += fmt.Sprintf(" If you cannot apply the settings, Redlock avoids %s.", doubleRunsText(c.avoidedWithoutSettings))
		assumes = "Both figures assume outages"
	}
	a.Why = fmt.Sprintf("%s of %s. In the calculation, each master %s. Pauses do not count, because Redlock does not help against them.",
		assumes, Duration(n.Outage), n.howOften(c.counted))
	if n.waitersMissClockJumps() && n.frequency(ClockJump) > 0 {
		a.Why += fmt.Sprintf(" Clock jumps do not count either, because with your lease of %s their formula gives only an upper bound, "+
			"which can be far too high.", Duration(n.Lease))
	}
	return a
}

// howOften completes "each master ..." with the frequencies of two or more faults.
func (n Numbers) howOften(faults []Fault) string {
	verbs := [faultCount]string{Restart: "restarts", PowerLoss: "loses power", Death: "dies", Cut: "is cut off", ClockJump: "has a clock jump"}
	var parts []string
	for _, f := range faults {
		switch times := n.frequency(f); times {
		case 0:
			parts = append(parts, strings.Replace("never "+verbs[f], "never is", "is never", 1))
		case 1:
			parts = append(parts, verbs[f]+" once a year")
		default:
			parts = append(parts, verbs[f]+" "+plain(times)+" times a year")
		}
	}
	last := len(parts) - 1
	return strings.Join(parts[:last], ", ") + " and " + parts[last]
}

// doubleRunsText returns the double runs of a year in whole numbers.
func doubleRunsText(perYear float64) string {
	switch {
	case perYear < rarest:
		return "almost no double runs"
	case perYear >= 1.5:
		return "about " + Count(math.Round(perYear)) + " double runs a year"
	case 1/perYear >= 1.5:
		return "about one double run in " + Count(math.Round(1/perYear)) + " years"
	}
	return "about one double run a year"
}

// sentences joins the texts that are not empty.
func sentences(texts ...string) string {
	return strings.Join(strings.Fields(strings.Join(texts, " ")), " ")
}
