package report

import (
	"slices"
	"strings"
)

// summaryLines lists the statements about who was right, each with the claims it depends on.
var summaryLines = []struct{ claims, text string }{
	{"K2 K4", "Kleppmann was right that the lock alone does not protect data: a paused client, or a late write, overwrote the next holder's work."},
	{"K7", "Kleppmann was right that Redlock depends on clocks: when the clock of one of five masters jumped while the holder had " +
		"only a bare majority, a second client got the lock."},
	{"K8 A9", "antirez was right that a delay during the acquisition does no harm, because the client then checks whether the lock has already expired."},
	{"K9 A11", "Both were right about restarts. A master that immediately restarted empty also broke a lock with a bare majority (Kleppmann). " +
		"The lock was safe if the master kept its data, or stayed down until the lock had expired (antirez)."},
	{"K5 A4", "Both were right about tokens. Kleppmann's fencing token protected the data if the resource checked it on reads as well as writes, " +
		"as his conclusion prescribes. " +
		"antirez's alternative also protected the data: the holder marks the resource with a random token, and writes only if its mark is still there."},
	{"K12 A1", "Kleppmann was right about ZooKeeper. Its lock survived a clock jump on the servers, but a paused client broke it, as both " +
		"authors say of every lock that expires."},
}

// Summary returns plain-text statements about who was right. A statement is included only if every
// trial of its claims had the listed outcome.
func (d dispute) Summary() (lines []string) {
	var shown []string
	for _, q := range d.Questions {
		for _, c := range q.Claims() {
			if c.asListed {
				shown = append(shown, c.ID)
			}
		}
	}
	for _, line := range summaryLines {
		if every(strings.Fields(line.claims), func(id string) bool { return slices.Contains(shown, id) }) {
			lines = append(lines, line.text)
		}
	}
	return lines
}
