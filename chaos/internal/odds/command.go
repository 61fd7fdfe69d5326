package odds

import (
	"fmt"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/chaos/internal/english"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// sentinelURL is an example URL that identifies a Sentinel group as a single master.
const sentinelURL = "redis://s1:26379?master_name=mymaster&addr=s2:26379&addr=s3:26379"

// aboutCommand returns the redlock command line equivalent to [Numbers.clientSettings]. The command
// cannot run a job without its lock, so if a Go client would do that on r, the command line uses
// Redlock instead.
func (n Numbers) aboutCommand(r Row) Advice {
	var notes []string
	if n.failsOpen(r) {
		r = n.redlock()
		notes = append(notes, "The command never runs a job without its lock, so locking must stay available, which requires "+r.Name+".")
	}
	ttl := n.commandTTL()
	subcommand, flags := "run", n.runFlags(r, ttl)
	if n.Shape == Leader {
		subcommand, flags = "lead", ""
	}
	line := fmt.Sprintf("redlock %s --masters %s --key job --ttl %s %s -- ./job",
		subcommand, exampleMasters(r), flagValue(ttl), flags)
	if r.Sentinel {
		notes = append(notes, "For a managed Redis, use its primary endpoint.")
	}
	if ttl > n.Lease {
		notes = append(notes, "It uses a longer TTL to give the masters time to reply, so a dead holder blocks others that long.")
	}
	if r.Sentinel && n.minHold(r) > 0 && n.cronWait(r) < n.failoverWait() {
		notes = append(notes, "The job runs too often to wait out a failover, so lower Sentinel's down-after.")
	}
	return Advice{Case: "Or use the command", Take: english.Sentences(notes...), Command: english.Sentences(line)}
}

// commandTTL returns the value for --ttl. This is the lease, raised if it is too short for the
// command, whose master timeout is not configurable. The TTL is at least 1 s, and exceeds 10 s only
// if the lease does.
func (n Numbers) commandTTL() time.Duration {
	// The default master timeout is TTL/20, and reaches its maximum at a TTL of 10 s.
	const least, enough = time.Second, 10 * time.Second
	if n.masterTimeout() > n.defaultTimeout() {
		return max(n.Lease, least, min(20*n.masterTimeout(), enough))
	}
	return max(n.Lease, least)
}

// runFlags returns the "redlock run" flags that suit the workload.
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

// startSpread is the smallest margin for late-starting machines that a minimum hold leaves after
// the failover wait.
const startSpread = 10 * time.Second

// failoverWait returns a wait long enough for the slowest failover to complete and for the client
// to discover the new master and retry.
func (n Numbers) failoverWait() time.Duration {
	return roundUp(n.DownAfter + sim.MaxElection + 5*time.Second)
}

// cronWait returns a wait that outlasts a short outage, and also a failover if the minimum hold
// permits. It is shorter than that hold, so that both together end before the next period.
func (n Numbers) cronWait(r Row) time.Duration {
	hold := n.minHold(r)
	if r.Sentinel {
		return max(hold/2, min(n.failoverWait(), hold-startSpread))
	}
	return hold / 2
}

// exampleMasters returns an example value for --masters as a single shell word.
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

// flagValue formats d as a flag value, rounded up to a whole millisecond.
func flagValue(d time.Duration) string {
	n, name := inLargestUnit(d, "h", "m", "s", "ms")
	return fmt.Sprintf("%d%s", n, name)
}
