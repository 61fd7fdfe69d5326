package odds

import (
	"fmt"
	"strings"
	"time"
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
		notes = append(notes, "If you do without persistence, add --rejoin-delay "+flagValue(max(ttl, n.minHold()))+".")
	}
	if n.failsOpen(r) {
		line += " || case $? in 69) ./job;; *) false;; esac"
		notes = append(notes, "Status 69 means that Redis is down, so the line then runs the job without the lock.")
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
	switch hold := n.minHold(); {
	case hold > 0: // the wait outlasts a short outage, but not the hold of the machine that ran the job
		flags = "--min-hold " + flagValue(hold) + " --skip-if-held --wait " + flagValue(hold/2)
	case !n.waits():
		flags = "--skip-if-held"
	case n.failsOpen(r): // only a wait that ends shows an outage
		flags = "--wait " + flagValue(max(ttl, 3*n.Work))
	default:
		flags = "--wait forever"
	}
	if 3*n.Work > n.Lease {
		flags += " --limit " + flagValue(max(3*n.Work, ttl))
	}
	return flags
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
