//go:build !race

package transport_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// These are the rules for readers, in the form of script_rules_test.go. For their terms, see
// docs/design/proofs/readers.md.

var reader = transport.Kind{Shared: true}

// list returns the lock's key with these entries, of which the first must expire last.
func list(token transport.Token, entries ...transport.Reader) key {
	return listWithPriority(token, 2*time.Second, entries)
}

// listWithPriority is like list, and gives waiting writers priority for the given time.
func listWithPriority(token transport.Token, priority time.Duration, entries []transport.Reader) key {
	readers := transport.Readers{Token: token, Gate: epoch.Add(priority), Entries: entries}
	return held(readers.String(), entries[0].End.Sub(epoch))
}

func marked(value string, ttl time.Duration) transport.Reader {
	return transport.Reader{Value: value, End: epoch.Add(ttl), Marked: true}
}

func unmarked(value string, ttl time.Duration) transport.Reader {
	return transport.Reader{Value: value, End: epoch.Add(ttl)}
}

// lastToken returns the key in which a master remembers the token of a list that has ended.
func lastToken(n transport.Token) key {
	return key{transport.LastSharedKey("lock"), fmt.Sprint(n), time.Second}
}

func TestScriptKeepsEachReadersEntryForItsLease(t *testing.T) {
	checkRules(t, []rule{
		{
			name:  "a writer's key",
			given: keys{held("yours", lease/2)},
			batch: requests{{Op: acquire, Kind: reader}, {Op: repair, Kind: reader}, {Op: release, Kind: reader}},
			want:  "held, held, held",
		},
		{
			name:    "the list cannot be written",
			refuses: []string{setLock},
			batch:   requests{{Op: acquire, Kind: reader}},
			want:    "error",
			changes: keys{counter(token)},
		},
		{
			name:    "the key expires with the latest entry",
			given:   keys{list(token, marked("yours", 2*lease)), counter(token)},
			batch:   requests{{Op: acquire, Kind: reader}},
			want:    "done token",
			changes: keys{list(token, marked("yours", 2*lease), marked("mine", lease))},
		},
		{
			name:    "an entry in its last millisecond",
			given:   keys{list(token, marked("mine", lease/2), marked("yours", 0)), counter(token)},
			batch:   requests{{Op: extend, Kind: reader}},
			want:    "done token",
			changes: keys{list(token, marked("mine", lease), marked("yours", 0))},
		},
		{
			name:  "a late extension",
			given: keys{list(token, marked("mine", 2*lease)), counter(token)},
			batch: requests{{Op: extend, Kind: reader}},
			want:  "done token",
		},
		{
			name:    "a failed extension",
			given:   keys{list(token, marked("mine", lease)), counterFor("text", retention)},
			batch:   requests{{Op: extend, Kind: reader}},
			want:    "bad counter",
			changes: keys{held(list(token, marked("mine", lease)).value, lease+time.Second)},
		},
		{
			name:  "a reader without an entry",
			given: keys{list(token, marked("yours", lease)), counter(token)},
			batch: requests{
				{Op: confirm, Kind: reader}, {Op: extend, Kind: reader},
				{Op: skip, Kind: reader, Bound: token + 9}, {Op: acquire, Kind: reader, Joins: true},
			},
			want: "gone, gone, gone, gone",
		},
		{
			name:    "a release",
			given:   keys{list(token, marked("mine", lease), marked("yours", lease/2))},
			batch:   requests{{Op: release, Kind: reader}},
			want:    "done",
			changes: keys{list(token, marked("yours", lease/2))},
		},
		{
			name:  "a release, if other values begin with the reader's",
			given: keys{list(token, marked("mine2", lease), unmarked("mine3", lease))},
			batch: requests{{Op: release, Kind: reader}},
			want:  "gone",
		},
		{
			name:  "a revocation, and late requests",
			given: keys{list(token, marked("mine", lease/2)), counter(token)},
			batch: requests{
				{Op: revoke, Kind: reader}, {Op: acquire, Kind: reader},
				{Op: extend, Kind: reader}, {Op: repair, Kind: reader},
			},
			want:    "held, gone, held, held",
			changes: keys{list(token, marked("mine"+transport.RevokedSuffix, lease/2))},
		},
	})
}

func TestScriptAdmitsReadersOnlyWithTheNewestToken(t *testing.T) {
	checkRules(t, []rule{
		{
			name:  "a closed list",
			given: keys{list(token, unmarked("yours", lease)), counter(token + 5)},
			batch: requests{{Op: acquire, Kind: reader}},
			want:  "held",
		},
		{
			name:  "a late acquire on a closed list",
			given: keys{list(token, unmarked("mine", lease)), counter(token + 5)},
			batch: requests{{Op: acquire, Kind: reader}},
			want:  "held",
		},
		{
			name:  "an extension on a closed list",
			given: keys{list(token, unmarked("mine", lease)), counter(token + 5)},
			batch: requests{{Op: extend, Kind: reader}},
			want:  "done token+5",
		},
		{
			name:  "a confirmation below the counter",
			given: keys{list(token+3, marked("mine", lease)), counter(token + 5)},
			batch: requests{{Op: confirm, Kind: reader}},
			want:  "ahead token+5",
		},
		{
			name:    "a repair raises the counter",
			given:   keys{counter(token - 5)},
			batch:   requests{{Op: repair, Kind: reader}},
			want:    "done token",
			changes: keys{list(token, marked("mine", lease)), counter(token)},
		},
		{
			name:    "a late repair after the counter has expired",
			batch:   requests{{Op: repair, Kind: reader, Token: token - 60*second}},
			want:    "done token-1000000",
			changes: keys{list(token-60*second, unmarked("mine", lease)), counter(now - 2*second)},
		},
		{
			name:    "a repair of a list with a lower token",
			given:   keys{list(token-3, marked("yours", lease/2)), counter(token + 5)},
			batch:   requests{{Op: repair, Kind: reader}},
			want:    "done token+5",
			changes: keys{list(token, unmarked("mine", lease), unmarked("yours", lease/2))},
		},
		{
			name:  "a repair of a list with a higher token",
			given: keys{list(token+3, marked("yours", lease)), counter(token + 3)},
			batch: requests{{Op: repair, Kind: reader}},
			want:  "held",
		},
		{
			name:    "the counter cannot be written",
			refuses: []string{setCounter},
			batch:   requests{{Op: acquire, Kind: reader}},
			want:    "error",
		},
		{
			name:  "a corrupt counter",
			given: keys{list(token, marked("mine", lease)), counterFor("text", retention)},
			batch: requests{
				{Op: acquire, Kind: reader}, {Op: confirm, Kind: reader},
				{Op: repair, Kind: reader}, {Op: skip, Kind: reader, Bound: token + 9},
			},
			want: "bad counter, bad counter, bad counter, bad counter",
		},
		{
			name:  "a rejoining master",
			batch: requests{{Op: acquire, Kind: reader, Uptime: true, MinUptime: 100 * year}},
			want:  "gone",
		},
	})
}

func TestScriptReusesOnlyARecentTokenOfReaders(t *testing.T) {
	checkRules(t, []rule{
		{
			name:    "the last reader leaves its token",
			given:   keys{list(token, marked("mine", lease)), counter(token + 5)},
			batch:   requests{{Op: release, Kind: reader}},
			want:    "done",
			changes: keys{held("", 0), lastToken(token)},
		},
		{
			name:    "the counter has not moved",
			given:   keys{lastToken(token), counter(token)},
			batch:   requests{{Op: acquire, Kind: reader}},
			want:    "done token",
			changes: keys{list(token, marked("mine", lease))},
		},
		{
			name:    "a writer has had the lock",
			given:   keys{lastToken(token - 1), counter(token)},
			batch:   requests{{Op: acquire, Kind: reader}},
			want:    "done token+1",
			changes: keys{list(token+1, marked("mine", lease)), counter(token + 1)},
		},
		{
			name:    "an old token",
			given:   keys{lastToken(now - 3*second), counter(now - 3*second)},
			batch:   requests{{Op: acquire, Kind: reader}},
			want:    "done token",
			changes: keys{list(token, marked("mine", lease)), counter(token)},
		},
		{
			name:    "a reader with a writer's ticket",
			given:   keys{lastToken(token), counter(token)},
			batch:   requests{{Op: acquire, Kind: reader, Ticket: ticket}},
			want:    "done token+1",
			changes: keys{list(token+1, marked("mine", lease)), counter(token + 1)},
		},
	})
}

func TestScriptSkipsOnlyTokensThatWereNotGranted(t *testing.T) {
	checkRules(t, []rule{
		{
			name:    "an open list",
			given:   keys{list(token, marked("mine", lease)), counter(token)},
			batch:   requests{{Op: skip, Kind: reader, Bound: token + 9}},
			want:    "done token",
			changes: keys{counter(token + 9)},
		},
		{
			name:  "a late skip",
			given: keys{list(token, marked("mine", lease)), counter(token + 20)},
			batch: requests{{Op: skip, Kind: reader, Bound: token + 9}},
			want:  "done token",
		},
		{
			name:  "a closed list",
			given: keys{list(token, unmarked("mine", lease)), counter(token + 5)},
			batch: requests{{Op: skip, Kind: reader, Bound: token + 9}},
			want:  "held",
		},
		{
			name:  "another entry without a mark",
			given: keys{list(token, marked("mine", lease), unmarked("yours", lease)), counter(token)},
			batch: requests{{Op: skip, Kind: reader, Bound: token + 9}},
			want:  "held",
		},
		{
			name:  "a bound far ahead of the clock",
			given: keys{list(token, marked("mine", lease)), counter(token)},
			batch: requests{{Op: skip, Kind: reader, Bound: now + 2*second + 1}},
			want:  "held",
		},
		{
			name:    "a repair opens a list if the counter is below the bound",
			given:   keys{counter(token + 8)},
			batch:   requests{{Op: repair, Kind: reader, Bound: token + 9}},
			want:    "done token",
			changes: keys{list(token, marked("mine", lease))},
		},
		{
			name:    "a repair opens no list if the counter is at the bound",
			given:   keys{counter(token + 9)},
			batch:   requests{{Op: repair, Kind: reader, Bound: token + 9}},
			want:    "done token+9",
			changes: keys{list(token, unmarked("mine", lease))},
		},
		{
			name:  "a repair takes over no list whose token is the bound",
			given: keys{list(token+9, marked("yours", lease)), counter(token + 9)},
			batch: requests{{Op: repair, Kind: reader, Bound: token + 9}},
			want:  "held",
		},
	})
}
