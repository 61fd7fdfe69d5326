package odds

import (
	"fmt"
	"strings"
	"time"
)

// serverSettings returns what keeps the servers from losing a lock.
func (n Numbers) serverSettings(r Row) string {
	const (
		persistence = "appendonly yes, appendfsync always and maxmemory-policy noeviction, so that neither a restart nor full memory loses a lock. " +
			"With noeviction, a full server refuses writes, so do not keep a cache on the same server."
		clocks = "Let NTP step the clocks only at boot, and limit its slewing on servers and clients (maxslewrate 1000 in chrony), " +
			"because a clock that jumps or runs at the wrong speed can let a second client in."
		doctorWarns = "redlock doctor cannot know that, and still warns of such a server."
	)
	switch {
	case !n.needsPersistence() && r.Sentinel:
		return "A lock that is lost in a restart only wastes work, so you need no persistence for it. " + sentences(doctorWarns, n.againstCuts(r))
	case !n.needsPersistence():
		return "Nothing, because a lock that is lost in a restart or an eviction only wastes work. " + doctorWarns
	case r.Sentinel:
		return sentences("As far as your provider allows, set", persistence, n.againstCuts(r), clocks, n.tokenOrder())
	}
	unless := "If a server has no persistent disk,"
	if n.congested() {
		unless = "Each fsync makes this busy lock slower. If that is too slow, or if a server has no persistent disk,"
	}
	rejoin := fmt.Sprintf("%s give all clients %s instead of persistence. A restarted server then grants nothing for at least %s.",
		unless, option("WithRejoinDelay", n.Lease), Duration(n.Lease))
	if r.isRedlock() {
		rejoin += fmt.Sprintf(" In either case, restart one master at a time, and wait %s after it is back, so that a majority stays available.",
			Duration(n.restartGap()))
	}
	return sentences("Set", persistence, rejoin, clocks, n.tokenOrder())
}

// restartGap returns how long after its restart a master may lack locks, or have no vote. A rejoin delay lasts up to two seconds longer than
// its setting, because a master reports its uptime in whole seconds. The gap is rounded up to the unit in which it is printed.
func (n Numbers) restartGap() time.Duration { return roundUp(n.Lease + 2*time.Second) }

// roundUp rounds a time up to whole seconds, or to the larger unit in which it is printed.
func roundUp(d time.Duration) time.Duration {
	unit := time.Second
	if d >= 3*time.Hour {
		unit = time.Hour
	} else if d >= 3*time.Minute {
		unit = time.Minute
	}
	return (d + unit - 1).Truncate(unit)
}

// tokenOrder returns what the tokens need, if the resource checks them.
func (n Numbers) tokenOrder() string {
	if n.Data != Guarded {
		return ""
	}
	return "Keep the servers' clocks in sync, because the order of tokens depends on the clocks after a server has lost data."
}

// againstCuts returns the settings of Sentinel for a master that is cut off.
func (n Numbers) againstCuts(cured Row) string {
	text := fmt.Sprintf("If the master has at least two replicas, set min-replicas-to-write 1 and min-replicas-max-lag %d, so that the master "+
		"stops granting locks when it is cut off. With these settings, a master refuses all writes while no replica follows it.", cured.maxLag/time.Second)
	if enough := cured.maxLag + n.lastHolder(); enough > n.DownAfter && n.Risk(cured, Cut).DoubleRuns > 0 {
		text += fmt.Sprintf(" With a down-after below %s, a holder from the old master can still be at work after the failover.", Duration(enough))
	}
	return text
}

// clientSettings returns the call for the shape of the jobs, and the reason for each of its options.
func (n Numbers) clientSettings(r Row) string {
	options, reasons := []string{option("WithTTL", n.Lease)}, []string{fmt.Sprintf("A holder that dies blocks the lock for up to %s.", Duration(n.Lease))}
	add := func(name string, d time.Duration, reason string) {
		options, reasons = append(options, option(name, d)), append(reasons, fmt.Sprintf(reason, Duration(d)))
	}
	if n.Shape != Leader && 3*n.Work > n.Lease {
		add("WithAutoExtend", 3*n.Work, "The client extends the lock during the job, but for at most %s, in case the job hangs.")
	}
	if hold := n.minHold(r); hold > 0 {
		add("WithMinHold", hold, "The lock stays taken for at least %s, so that a client that starts a little late "+
			"does not repeat the job.")
	}
	if n.masterTimeout() > n.defaultTimeout() {
		add("WithMasterTimeout", n.masterTimeout(), "A master gets %s to answer, because the default is too short for your round trip.")
	}
	if n.failsOpen(r) && n.waits() {
		add("WithMaxWait", time.Second, "The wait ends after %s, so that the client notices an outage.")
	}
	create := ""
	if n.failsOpen(r) {
		create = "Create the client with redlock.New, because redlock.Connect fails while Redis is down."
	} else if r.Sentinel {
		create = fmt.Sprintf("Create the client with redlock.Connect(ctx, []string{url}), where url is the primary endpoint of a managed Redis, "+
			"or lists your Sentinels as in %q.", sentinelURL)
	}
	call, handling := n.call(r)
	return sentences(create, fmt.Sprintf("Call client.%s, %s).", call, strings.Join(options, ", ")), sentences(reasons...), handling, n.repetition())
}

// minHold returns how long the lock must stay taken so that a late client does not repeat the job, or 0.
func (n Numbers) minHold(r Row) time.Duration {
	if n.Shape != Cron || n.waits() {
		return 0
	}
	hold := n.Lease
	if r.Sentinel {
		hold = max(hold, n.failoverWait()+startSpread)
	}
	return min(hold, seconds(0.5/n.Rate)) // the hold of a late client must end before the next period
}

// call returns a call up to its options, and what the caller must do.
func (n Numbers) call(r Row) (call, handling string) {
	const (
		stop     = "Stop the work when the lock's context ends."
		failOpen = "After redlock.ErrNoQuorum, log the error and do the job without the lock. Finish a job even if its lock is lost."
		release  = "Release the lock after the job."
	)
	switch {
	case n.Shape == Leader:
		return "Lead(ctx, name, work", stop
	case n.waits() && n.failsOpen(r):
		return "Acquire(ctx, name", sentences("After redlock.ErrHeld, call again.", failOpen, release)
	case n.waits():
		return "Do(ctx, name, work", stop
	case n.failsOpen(r):
		return "TryAcquire(ctx, name", sentences("After redlock.ErrHeld, skip the job.", failOpen, release)
	}
	return "TryAcquire(ctx, name", sentences("After redlock.ErrHeld, skip the job. Report any other error, because the job may then not run at all.", stop, release)
}

const checkIfDone = "Check under the lock whether the job is done, because a second client may come with the same job after the release."

// repetition warns if a job may run again after the release, or not at all.
func (n Numbers) repetition() string {
	switch {
	case n.Shape == Cron && !n.waits():
		return "Raise an alert if a job does not finish, because the other clients have skipped it."
	case n.Shape == Cron || n.Shape == Random && n.Duplicates > 0:
		return checkIfDone
	}
	return ""
}

// option returns an option of package redlock as Go code.
func option(name string, d time.Duration) string {
	for _, u := range []unit{{"Hour", time.Hour}, {"Minute", time.Minute}, {"Second", time.Second}} {
		if d%u.length == 0 {
			return fmt.Sprintf("redlock.%s(%d*time.%s)", name, d/u.length, u.name)
		}
	}
	return fmt.Sprintf("redlock.%s(%d*time.Millisecond)", name, (d+time.Millisecond-1)/time.Millisecond)
}
