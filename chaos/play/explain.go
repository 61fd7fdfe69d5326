package play

import (
	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
)

// explain returns why a cell of the overview ends as it does, or "" if the run is not such a cell.
func explain(scenario, scheme string, guard chaos.Guard) string {
	for _, row := range overview.Rows() {
		for i, column := range overview.Columns() {
			if row.Scenario == scenario && column.Scheme == scheme && row.Guard(column) == guard {
				return explanations[story{scenario, row.Fencing}][i]
			}
		}
	}
	return ""
}

// A story identifies a row of the overview.
type story struct {
	scenario string
	fencing  chaos.Guard
}

const (
	pausedOnOne  = "The lease ends while client 1 is paused. Client 1 cannot notice that, so it writes as if it still held the lock."
	pausedOnFive = "Five masters do not help: the lease ends on all of them while client 1 is paused, and then client 1 writes."
	oldToken     = " But client 2 has used a larger token, so the database refuses the write of client 1."
	clockOnOne   = "The clock jumps past the lease, so the only key expires early, and client 2 gets the lock."
	emptyOnOne   = "The server restarts without the only key, so client 2 gets the lock while client 1 still has time left."
	onlyWrites   = "Client 1 writes after client 2 has read, but before client 2 writes. The tokens of the writes are in order, so the database accepts both. It must check reads too."
	lateWrite    = "Client 1 sends its write in time, but the network delivers it after the lease, and after the write of client 2."
	failsOver    = "The replica that takes over lacks the key, so client 2 gets the lock."
	sameToken    = " A wrong clock has pushed the counter ahead, so no clock can make up for its lost step. Both clients get the same token, and the database accepts both."
	onlyServer   = "No client gets the lock until the only server is back."
	onlyC        = "A partition leaves the clients only master C in common. "
	checksTime   = "client checks the time after the replies, so client 1 sees that its lease is over, and does not take the lock."
	notNeeded    = " Fencing is not needed here."
	fourAreUp    = "The four other masters are a majority, so the clients take turns as usual."
)

// explanations has a text for each column of the overview.
var explanations = map[story][4]string{
	{scenario: "gc-pause"}:                            {pausedOnOne, pausedOnFive, pausedOnOne + oldToken, pausedOnOne + oldToken},
	{"gc-pause-before-write-of-2", chaos.GuardWrites}: {pausedOnOne, pausedOnFive, onlyWrites, onlyWrites},
	{scenario: "delayed-write"}:                       {lateWrite, lateWrite, lateWrite + oldToken, lateWrite + oldToken},
	{scenario: "pause-in-acquire"}: {
		"This project's " + checksTime + " A plain SET NX has no such check.",
		"Kleppmann expects two holders here. But a Redlock " + checksTime,
		"This project's " + checksTime + notNeeded, "A Redlock " + checksTime + notNeeded},
	{scenario: "clock-jump"}: {clockOnOne,
		onlyC + "Its clock jumps and its key expires early, so client 2 gets a majority too.",
		clockOnOne + oldToken, onlyC + "Its clock jumps, so both clients get a majority." + oldToken},
	{scenario: "crash-no-persistence"}: {emptyOnOne,
		onlyC + "It restarts without the key, so client 2 gets a majority too.",
		emptyOnOne + oldToken, onlyC + "It restarts without the key, so both clients get a majority." + oldToken},
	{scenario: "failover-after-wrong-clock"}: {failsOver, onlyC + failsOver, failsOver + sameToken, onlyC + failsOver + sameToken},
	{scenario: overview.ServerDown}:          {onlyServer, fourAreUp, onlyServer + notNeeded, fourAreUp + notNeeded},
}
