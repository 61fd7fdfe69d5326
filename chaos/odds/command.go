package odds

import (
	"fmt"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/chaos/sim"
)

// sentinelURL is an example of the URL that names a Sentinel group as one master.
const sentinelURL = "redis://s1:26379?master_name=mymaster&addr=s2:26379&addr=s3:26379"

// aboutCommand returns the line for the redlock command that matches [Numbers.clientSettings].
func (n Numbers) aboutCommand(r Row) Advice {
	ttl := n.commandTTL()
	subcommand, flags := "run", n.runFlags(r, ttl)
	if n.Shape == Leader {
		subcommand, flags = "lead", ""
	}
	line := fmt.Sprintf("redlock %s --masters %s --key job --ttl %s %s -- ./job", subcommand, exampleMasters(r), flagValue(ttl), flags)
	notes := []string{"Put in your own addresses, lock name and program."}
	switch {
	case r.Sentinel:
		notes = append(notes, "The URL lists your Sentinels. For a managed Redis, give its primary endpoint instead.")
	case n.GoOn == "" && !r.isRedlock():
		notes = append(notes, "Separate several masters with commas. A Sentinel group is one master, written as '"+sentinelURL+"'.")
	}
	if ttl > n.Lease {
		notes = append(notes, "The TTL is higher here, because the command gives a master only a twentieth of it to answer, and at most 500 ms.")
	}
	if n.needsPersistence() && !r.Sentinel {
		notes = append(notes, "If you do without persistence, add --rejoin-delay "+flagValue(max(ttl, n.minHold(r)))+".")
	}
	if r.Sentinel && n.minHold(r) > 0 && n.cronWait(r) < n.failoverWait() {
		notes = append(notes, fmt.Sprintf("The job's period of %s is too short for a wait that outlasts a failover, so a job that starts "+
			"during a failover may not run. To avoid that, lower Sentinel's down-after, or take three masters.", roughly(seconds(1/n.Rate))))
	}
	if n.failsOpen(r) {
		down := "a server is down"
		if n.GoOn == WithTwoDown {
			down = "two servers are down"
		}
		notes = append(notes, fmt.Sprintf("The command never works without its lock, so a job from the shell that must go on while %s "+
			"needs %s (or the Go code).", down, n.redlock().Name))
	}
	return Advice{Case: "Or use the command", Take: sentences(notes...), Command: sentences(line)}
}

// commandTTL returns the lease, unless that is too short for the command, which cannot choose its master timeout.
func (n Numbers) commandTTL() time.Duration {
	const least, enough = time.Second, 10 * time.Second // the default timeout has its maximum at enough
	if n.masterTimeout() > n.defaultTimeout() {
		return max(n.Lease, least, min(20*n.masterTimeout(), enough))
	}
	return max(n.Lease, least)
}

// runFlags returns the flags of redlock run for the shape of the jobs.
func (n Numbers) runFlags(r Row, ttl time.Duration) (flags string) {
	switch hold := n.minHold(r); {
	case hold > 0:
		flags = "--min-hold " + flagValue(hold) + " --skip-if-held --wait " + flagValue(n.cronWait(r))
	case !n.waits():
		flags = "--skip-if-held"
	default:
		flags = "--wait forever"
	}
	if 3*n.Work > n.Lease {
		flags += " --limit " + flagValue(max(3*n.Work, ttl))
	}
	return flags
}

// startSpread is the least time that a minimum hold leaves, after the wait for a failover, for
// machines that start late.
const startSpread = 10 * time.Second

// failoverWait returns a wait that outlasts the longest failover, and leaves the client time to find
// the new master and try again.
func (n Numbers) failoverWait() time.Duration {
	return roundUp(n.DownAfter + sim.MaxElection + 5*time.Second)
}

// cronWait returns a wait that outlasts a short outage, and a failover if the minimum hold allows
// that. It must end before the hold of the machine that ran the job, or the job would run again.
func (n Numbers) cronWait(r Row) time.Duration {
	hold := n.minHold(r)
	if r.Sentinel {
		return max(hold/2, min(n.failoverWait(), hold-startSpread))
	}
	return hold / 2
}

// exampleMasters returns the value of --masters as one word of a shell.
func exampleMasters(r Row) string {
	if r.Sentinel {
		return "'" + sentinelURL + "'"
	}
	var addrs []string
	for i := range r.Masters {
		addrs = append(addrs, fmt.Sprintf("redis%d:6379", i+1))
	}
	return strings.Join(addrs, ",")
}

// flagValue returns a duration as a flag takes it, rounded up to milliseconds.
func flagValue(d time.Duration) string {
	for _, u := range []unit{{"h", time.Hour}, {"m", time.Minute}, {"s", time.Second}} {
		if d%u.length == 0 {
			return fmt.Sprintf("%d%s", d/u.length, u.name)
		}
	}
	return fmt.Sprintf("%dms", (d+time.Millisecond-1)/time.Millisecond)
}
