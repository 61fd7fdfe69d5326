package odds

import (
	"fmt"
	"strings"
	"time"
)

// Advice is a recommendation for one case, and what supports it.
type Advice struct {
	Case string `json:"case"`
	Take string `json:"take"`
	Why  string `json:"why"`
}

// ProtectsData is the case of the advice about guards.
const ProtectsData = dataQuestion

// Survival tells the numbers of masters apart. The README has the same words.
const Survival = "Three masters go on while one is down, and five while two are down. " +
	"It takes six to also survive one that loses its data or has a wrong clock."

// Advice returns what to take, then the answer to each of the three questions, and then the settings.
func (t Table) Advice() []Advice {
	n := t.Numbers
	if n.Data == OneDatabase {
		return []Advice{
			{Case: "For your numbers", Take: "No Redis. Use a conditional update, or the database's own lock."},
			n.aboutData(),
			{Case: goOnQuestion, Take: "That does not matter: the lock is up whenever the data is."},
			{Case: costQuestion, Take: "Only the work that the database refuses. Effects outside of it, such as a mail, must be safe to repeat."},
		}
	}
	c := n.choose()
	return []Advice{
		{Case: "For your numbers", Take: n.verdict(c)}, n.aboutData(), n.aboutGoingOn(c), n.aboutCost(c),
		{Case: "Set on the servers", Take: n.serverSettings(c.row)}, {Case: "Set in the client", Take: n.clientSettings()},
	}
}

// title returns the name of a row in the advice.
func (r Row) title() string {
	if r.Sentinel {
		return "your Sentinel or managed Redis"
	}
	return r.Name
}

// verdict is for the reader who reads nothing else.
func (n Numbers) verdict(c choice) string {
	servers := capital(c.row.title()) + "."
	if c.row.Sentinel {
		servers = "Keep your Sentinel or managed Redis."
	}
	switch guessed, _ := n.guessed(c.row); {
	case n.GoOn == "" && c.row.Masters == 1 && c.breakEven == 0:
		servers = "One Redis if locking may stop while its server is down, otherwise three masters."
	case n.GoOn == "" && c.row.Masters == 1:
		servers = fmt.Sprintf("Cannot tell from these numbers. One Redis if locking may stop while its server is down, and if %s less than %s. "+
			"Otherwise %s.", guessed, often(c.breakEven), c.ifOften.title())
	case c.breakEven > 0:
		servers = fmt.Sprintf("Cannot tell from these numbers. %s if %s less than %s, otherwise %s.",
			capital(c.row.title()), guessed, often(c.breakEven), c.ifOften.title())
	}
	switch n.Data {
	case NoDamage:
		return servers
	case Guarded:
		return servers + " The resource must check the token, because no number of servers protects data."
	case Unguarded:
		return "No lock makes this safe, so make the job safe to repeat. As for the servers: " + strings.ToLower(servers[:1]) + servers[1:]
	}
	return servers + " If two holders would damage data, the resource must also check the lock's token."
}

// guessed names the faults that decide the choice and have no frequency, and the keys of their frequencies.
func (n Numbers) guessed(r Row) (when string, keys []string) {
	var events []string
	for _, f := range n.uncovered(r) {
		if w := wordings[f]; !n.hasFrequency[f] && n.Risk(r, f).DoubleRuns > 0 {
			events, keys = append(events, w.event), append(keys, w.plural+"-per-year")
		}
	}
	return strings.Join(events, " or "), keys
}

func (n Numbers) aboutData() Advice {
	a := Advice{Case: dataQuestion, Why: "A pause that outlasts the lease lets a second client in, on any servers."}
	switch n.Data {
	case NoDamage:
		a.Take, a.Why = "No, so the lock only saves work, and the resource needs no check.", ""
	case OneDatabase:
		a.Take = "Yes, in one database. Put the condition into the UPDATE, or use a unique index. For longer work, take SELECT … FOR UPDATE " +
			"or an advisory lock, and write on that connection."
		a.Why = "The database then refuses a client that has lost its lock. With Redis, it would have to check a token as well."
	case Guarded:
		a.Take = "Yes, so let the resource check the token of each read and write (package fence). If the data is in one database, " +
			"a conditional update or the database's own lock makes Redis needless."
	case Unguarded:
		a.Take = "Yes, and the resource checks no token. Send it an idempotency key, or first record the job under a unique key in a database. " +
			"A lock only makes the damage rare."
	default:
		a.Take = "If so, the resource must check the token of each read and write. If the data is in one database, a conditional update " +
			"or the database's own lock makes Redis needless."
	}
	return a
}

func (n Numbers) aboutGoingOn(c choice) Advice {
	a := Advice{Case: goOnQuestion, Why: Survival}
	switch {
	case n.GoOn == MayStop:
		a.Take, a.Why = "No, so one Redis is available enough.", ""
	case n.GoOn == AfterFailover && n.Data == Unguarded:
		a.Take = "A failover is fast enough, but it can lose a lock whatever its settings. Independent masters need none."
	case n.GoOn == AfterFailover:
		a.Take = fmt.Sprintf("After a failover, so Sentinel or a managed Redis will do. Locking stops for about %s.", roughly(n.failover()))
		a.Why = "If you run neither yet, three masters need no more servers than Sentinel, and go on at once."
	case n.GoOn == WithOneDown:
		a.Take = "Yes, so you need three masters: independent Redis servers, in three zones if a zone may fail."
	case n.GoOn == WithTwoDown:
		a.Take = "Even while two are down, so you need five masters: independent Redis servers."
	default:
		a.Take = fmt.Sprintf("If so, take three masters: independent Redis servers. If it can wait %s, a Sentinel that you run already will do. "+
			"Otherwise one Redis is enough.", roughly(n.failover()))
	}
	if c.ifOften.Masters == 4 {
		a.Why = sentences(a.Why, "Four go on while one is down, and also survive one master that loses its data or has a wrong clock.")
	}
	return a
}

func (n Numbers) aboutCost(c choice) Advice {
	rows := n.candidates()
	least, more := rows[0], rows[1]
	if c.ifOften.Name != least.Name {
		more = c.ifOften
	}
	spared, extra := n.doubleRuns(least, commonest)-n.doubleRuns(more, commonest), n.price(more)-n.price(least)
	guessed, keys := n.guessed(least)
	a := Advice{Case: costQuestion, Why: fmt.Sprintf("With the settings below, %s spare no double run.", more.Name)}
	if spared > 0 {
		a.Why = fmt.Sprintf("With the settings below, %s spare a double run up to %s, for %s more a year.", more.Name, often(spared), Count(extra))
		if guessed != "" {
			a.Why += " That is if " + guessed + " once a year."
		}
	}
	switch {
	case spared <= 0:
		a.Take = "Whatever it costs, more servers do not help."
	case !n.hasCost:
		a.Take = fmt.Sprintf("More servers pay only if a double run costs more than %s, with a server at %s a year.", Count(extra/spared), plain(n.ServerCost))
	case c.breakEven > 0:
		a.Take = fmt.Sprintf("At %s, more servers may pay. That depends on %s.", plain(n.Cost), strings.Join(keys, " and "))
	case c.row.Name != least.Name:
		a.Take = fmt.Sprintf("At %s, %s pay for themselves.", plain(n.Cost), more.Name)
	default:
		a.Take = fmt.Sprintf("At %s, more servers do not pay.", plain(n.Cost))
	}
	if n.Risk(least, Pause).DoubleRuns > 0 && (n.Cost > 0 || !n.hasCost) {
		a.Take += " No servers help against a pause, so make an expensive job safe to repeat."
	}
	return a
}

// serverSettings returns what makes restarts safe, and other faults rare.
func (n Numbers) serverSettings(r Row) string {
	text := fmt.Sprintf("appendonly yes, appendfsync always and maxmemory-policy noeviction. Without a lasting disk, use WithRejoinDelay(%s) "+
		"in all clients: a restarted master then sits out one lease.", goDuration(n.Lease))
	if n.Data == NoDamage && n.Cost == 0 {
		text = "Nothing, if a double run after a restart is fine. Otherwise " + text
	}
	if r.mayBeDown() > 0 {
		text += " Restart one master at a time, more than a lease apart."
	}
	if r.Sentinel {
		text += " " + n.againstCuts(r)
	}
	if n.Data == Guarded {
		text += " Keep the clocks in sync, because the order of tokens rests on them if a server loses data."
	}
	return text + " Let the time service slew the clocks, and never step them."
}

// againstCuts returns the settings of Sentinel for a master that is cut off.
func (n Numbers) againstCuts(cured Row) string {
	text := fmt.Sprintf("If you can, set min-replicas-to-write 1 and min-replicas-max-lag %d, so that a master that is cut off stops granting. "+
		"It then also refuses writes for some seconds after a restart.", cured.maxLag/time.Second)
	if enough := cured.maxLag + n.lastHolder(); enough > n.DownAfter && n.Risk(cured, Cut).DoubleRuns > 0 {
		text += fmt.Sprintf(" Its holder leaves before the failover only with a down-after of %s, or with a shorter lease.", Duration(enough))
	}
	return text
}

// clientSettings returns the calls and options for the shape of the jobs.
func (n Numbers) clientSettings() string {
	call := "Do"
	switch {
	case n.Shape == Leader:
		call = "Lead"
	case !n.waits():
		call = "TryAcquire"
	}
	options := []string{fmt.Sprintf("WithTTL(%s)", goDuration(n.Lease))}
	if n.Shape != Leader && n.Work > n.Lease/3 {
		options = append(options, "WithAutoExtend")
	}
	if n.masterTimeout() > n.defaultTimeout() {
		options = append(options, fmt.Sprintf("WithMasterTimeout(%s)", goDuration(n.masterTimeout())))
	}
	text := fmt.Sprintf("%s with %s. Stop the work when the lock's context ends.", call, strings.Join(options, " and "))
	switch {
	case n.Shape == Leader:
		text += fmt.Sprintf(" A dead leader is replaced within about %s, on any servers.", Duration(n.Lease))
	case n.Shape == Cron && n.waits():
		text += " Each waiter must check whether the job is done. Otherwise use TryAcquire and WithMinHold, so that the job runs once per tick."
	case n.Shape == Cron:
		text += " Add WithMinHold, or a machine that starts late repeats the job. A rejoin delay must be at least as long as that hold."
	case n.Duplicates > 0:
		text += " Check under the lock whether the job is done, because a duplicate may come after the release."
	case n.queues() && n.load() > 0.5:
		text += fmt.Sprintf(" The lock is in use %s %% of the time, so jobs queue up. Split it, or use a conditional update.", Count(100*n.load()))
	}
	if n.Risk(MastersRow(1), Pause).DoubleRuns > 0 && n.Data != Guarded && 2*n.Pause > n.Lease {
		text += fmt.Sprintf(" A lease of %s outlasts a pause of %s, but a dead holder then blocks the lock for that long.",
			Duration(2*n.Pause), Duration(n.Pause))
	}
	return text
}

// goDuration returns a time as Go code.
func goDuration(d time.Duration) string {
	for _, u := range []unit{{"Hour", time.Hour}, {"Minute", time.Minute}, {"Second", time.Second}} {
		if d%u.length == 0 {
			return fmt.Sprintf("%d*time.%s", d/u.length, u.name)
		}
	}
	return fmt.Sprintf("%d*time.Millisecond", (d+time.Millisecond-1)/time.Millisecond)
}

// sentences joins the texts that are not empty.
func sentences(texts ...string) string {
	return strings.Join(strings.Fields(strings.Join(texts, " ")), " ")
}
