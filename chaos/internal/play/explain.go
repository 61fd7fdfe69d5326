package play

import (
	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
)

// explain describes how the scenario's fault affects a lock on one Redis or Redlock, and how the
// database responds. It returns "" for other locks and for scenarios not listed in causes.
func (r *Run) explain(scheme string) string {
	cause := map[string]string{
		"redlock-one": causes[r.Scenario].onOne,
		"redlock":     causes[r.Scenario].onFive,
	}[scheme]
	guard := r.Plan.Guard
	holds := r.Outcome == chaos.Holds
	switch {
	case cause == "" || guard == chaos.NoGuard || !r.has(func(e Event) bool { return e.Clash }):
		return cause
	case holds && guard == chaos.GuardReadsWrites && r.has(func(e Event) bool { return e.SameToken }):
		return cause + sameToken + " But client 1 has used it first, so the database refuses client 2, although it holds the lock."
	case guard == chaos.GuardWrites && r.has(func(e Event) bool { return e.SameToken }):
		return cause + sameToken + " The database refuses the second writer, but that is no guarantee: it must check reads too."
	case holds && guard == chaos.GuardWrites:
		return cause + " The database refuses the stale token, but that is no guarantee: it must check reads too, in case client 1 writes first."
	case holds && guard.UsesTokens():
		return cause + " But the database has seen client 2's larger token, so it refuses client 1."
	case holds:
		return cause + " But the database refuses a write based on a stale read. That check needs no token, so it works with any client."
	case r.Mend == chaos.GuardReadsWrites:
		return cause + " The writes' tokens are in order, so the database accepts both. It must check reads too."
	}
	// Among the scenarios in causes, only bare-token defeats the reads+writes guard.
	return cause + sameToken + " Neither sends its holder, so the database accepts both."
}

const sameToken = " The wrong clock had pushed the counter ahead, so no clock can make up for the lost increment. " +
	"Both clients get the same token."

const (
	paused     = "The lease expires while client 1 is paused, and client 1 then writes as if it still held the lock."
	wakesEarly = "The lease expires while client 1 is paused. Client 1 writes after client 2 has read, but before client 2 writes."
	lateWrite  = "Client 1 sends its write in time, but the network delivers it after the lease has expired."
	noHelp     = " Five masters do not help."
	checksTime = "The client checks the time after the replies, so it sees that its lease has expired and does not take the lock."
	clockOnOne = "The clock jumps past the lease, so the only key expires early, and client 2 gets the lock."
	emptyOnOne = "The server restarts and loses the only copy of the lock, so client 2 gets it while client 1 still has time left." +
		" Client 2 is new, and takes the server for a new one. A client that had used it before would wait for one lease."
	flushOnOne = "FLUSHALL deletes the only key, and no client can tell, so client 2 gets the lock."
	noVote     = "Master C restarts without the key, and the published algorithm would count its vote. " +
		"Our client sees that C is younger than the others, and gives it no vote for one lease, so client 2 falls short of a majority."
	bare        = "Client 1 has only three of the five masters: here after a partition, but a race or an outage can do the same. "
	failsOnOne  = "A replica without the key replaces the server, so client 2 gets the lock."
	failsOnFive = bare + "A replica without the key replaces master C, so client 2 gets a majority too."
	fourOthers  = "Client 1 has all five keys and loses only one, so client 2 falls short of a majority. That is no guarantee, because a race can leave " +
		"a holder with only three keys. Our client repairs its missing keys, which only makes that rarer."
)

// causes holds the explanations for the scenarios in the overview table, and for those that
// appear to contradict it.
var causes = map[string]struct{ onOne, onFive string }{
	"gc-pause":                   {paused, paused + noHelp},
	"gc-pause-before-write-of-2": {wakesEarly, wakesEarly + noHelp},
	"delayed-write":              {lateWrite, lateWrite + noHelp},
	"pause-in-acquire":           {checksTime + " A plain SET NX has no such check.", "Kleppmann expects two holders here. " + checksTime},
	"clock-jump":                 {clockOnOne, bare + "Master C's clock jumps and its key expires early, so client 2 gets a majority too."},
	"clock-jump-alone":           {clockOnOne, fourOthers},
	"crash-no-persistence":       {emptyOnOne, noVote},
	"flush":                      {flushOnOne, bare + "FLUSHALL deletes the key on master C, so client 2 gets a majority too."},
	"flush-alone":                {flushOnOne, fourOthers},
	"crash-alone":                {emptyOnOne, "Client 1 has all five keys and loses only one, so client 2 falls short of a majority."},
	"failover-after-wrong-clock": {failsOnOne, failsOnFive},
	"bare-token":                 {failsOnOne, failsOnFive},
	overview.ServerDies: {
		failsOnOne,
		"Master A dies, and no replica takes its place. Client 1 still has two of the other four, so client 2 falls short of a majority.",
	},
	overview.ServerDown: {
		"No client gets the lock until the only server is back.",
		"The other four masters are a majority, so the clients take turns as usual.",
	},
}
