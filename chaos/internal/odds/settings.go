package odds

import (
	"fmt"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/chaos/internal/english"
)

// serverSettings describes the settings that make the servers less likely to lose a lock.
func (n Numbers) serverSettings(r Row) string {
	const (
		persistence = "appendonly yes (with CONFIG SET first, to keep their data), appendfsync always and maxmemory-policy noeviction. " +
			"Do not use them as caches."
		clocks = "Keep the clocks in sync, and let NTP step them only at boot (chrony: makestep 1 3, maxslewrate 1000)."
	)
	return english.Sentences(persistence, n.partitionSettings(r), clocks)
}

// roundUp rounds d up to whole seconds, to whole minutes if d is at least 3 minutes, or to whole
// hours if it is at least 3 hours.
func roundUp(d time.Duration) time.Duration {
	unit := time.Second
	if d >= 3*time.Hour {
		unit = time.Hour
	} else if d >= 3*time.Minute {
		unit = time.Minute
	}
	return (d + unit - 1).Truncate(unit)
}

// partitionSettings describes the Sentinel settings that make a partitioned master reject writes.
// It returns "" if the row does not use Sentinel.
func (n Numbers) partitionSettings(row Row) string {
	if !row.Sentinel {
		return ""
	}
	return fmt.Sprintf("Run three Sentinels. With two or more replicas, set min-replicas-to-write 1 and min-replicas-max-lag %d.",
		row.maxLag/time.Second)
}

// clientSettings describes the client call and options that suit the workload.
func (n Numbers) clientSettings(r Row) string {
	options := []string{option("WithTTL", n.Lease)}
	// The extension limit guards against a hung job. Without it, Every would extend the lock forever.
	if n.oncePerPeriod() || n.Shape != Leader && 3*n.Work > n.Lease {
		options = append(options, option("WithAutoExtend", max(3*n.Work, n.Lease)))
	}
	if n.masterTimeout() > n.defaultTimeout() {
		options = append(options, option("WithMasterTimeout", n.masterTimeout()))
	}
	if n.failsOpen(r) && n.waits() { // so that the client notices an outage
		options = append(options, option("WithMaxWait", time.Second))
	}
	call, handling := n.call(r)
	return english.Sentences(fmt.Sprintf("client.%s, %s).", call, strings.Join(options, ", ")), handling, n.repetition())
}

// oncePerPeriod reports whether one client runs each scheduled job, and the others skip it.
func (n Numbers) oncePerPeriod() bool { return n.Shape == Cron && !n.waits() }

// minHold returns how long the command must hold the lock to keep a late machine from repeating the
// job, or 0 if no minimum hold applies. The hold is capped at half of the job's period.
func (n Numbers) minHold(r Row) time.Duration {
	if !n.oncePerPeriod() {
		return 0
	}
	hold := n.Lease
	if r.Sentinel {
		hold = max(hold, n.failoverWait()+startSpread)
	}
	return min(hold, seconds(0.5/n.Rate)) // a late client's hold must expire before the next period
}

// call returns the text of the recommended call, up to but not including its options, and
// instructions for the caller.
func (n Numbers) call(r Row) (call, handling string) {
	const (
		stop     = "Stop the work when the lock's context is canceled."
		failOpen = "On redlock.ErrNoQuorum, log the error and work without the lock. Create the client with redlock.New, which works while Redis is down. " +
			"Call Start, and exit on an error other than redlock.ErrNoQuorum, or if redis.IsAuthError(err)." // a wrong password also matches ErrNoQuorum
		release = "Release the lock after the job."
		rejoin  = "If Lead returns an error, log it, wait a second and call Lead again, unless ctx is done or the error is redlock.ErrClosed."
		every   = "Call it on every instance. For a cron expression, use Cron instead. For a period that is not whole seconds, use gocronlock."

		acquireOrSkip = "TryAcquire(ctx, name"
	)
	switch {
	case n.Shape == Leader:
		return "Lead(ctx, name, work", english.Sentences(stop, rejoin)
	case n.oncePerPeriod():
		return "Every(ctx, name, period, offset, job", english.Sentences(every, stop)
	case n.waits() && n.failsOpen(r):
		return "Acquire(ctx, name", english.Sentences("On redlock.ErrHeld, retry.", failOpen, release)
	case n.waits():
		return "Do(ctx, name, work", stop
	case n.failsOpen(r):
		return acquireOrSkip, english.Sentences("On redlock.ErrHeld, skip the job.", failOpen, release)
	}
	return acquireOrSkip, english.Sentences("On redlock.ErrHeld, skip the job. Report any other error.", stop, release)
}

const checkIfDone = "Once you hold the lock, check if the job is already done."

// repetition returns a warning if a job might run again after the release, or might not run at all.
func (n Numbers) repetition() string {
	switch {
	case n.oncePerPeriod():
		return "Raise an alert if a job does not finish."
	case n.Shape == Cron || n.Shape == Random && n.Duplicates > 0:
		return checkIfDone
	}
	return ""
}

// option returns the Go expression for the named redlock option with argument d.
func option(name string, d time.Duration) string {
	n, constant := inLargestUnit(d, "Hour", "Minute", "Second", "Millisecond")
	return fmt.Sprintf("redlock.%s(%d*time.%s)", name, n, constant)
}
