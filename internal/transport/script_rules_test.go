//go:build !race

package transport_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// Each case states a rule of the script on which mutual exclusion or a token rests. Package memory
// compares the script with its model in far more states, but needs redis-server for most of them, and
// cannot make a command fail.

const (
	acquire, confirm, extend = transport.OpAcquire, transport.OpConfirm, transport.OpExtend
	repair, skip             = transport.OpRepair, transport.OpSkip
	release, revoke          = transport.OpRelease, transport.OpRevoke

	// A request has these values unless it sets others.
	lease, retention = 10 * time.Second, time.Hour

	second = 1_000_000 // as a difference between tokens

	setLock, setCounter = "SET lock", "SET {lock}:fence"
)

var (
	now    = epoch.UnixMicro()
	token  = now - second // the default of a request, which is within the tolerance for a proposal
	ticket = transport.ReservingTicket(now, time.Second, "channel")
)

func held(value string, ttl time.Duration) key { return key{"lock", value, ttl} }

func counter(n transport.Token) key { return counterFor(n, retention) }

func counterFor(value any, ttl time.Duration) key {
	return key{transport.CounterKey("lock"), fmt.Sprint(value), ttl}
}

// longLived returns a counter with the leading zero that marks a TTL of more than a day.
func longLived(n transport.Token, ttl time.Duration) key { return counterFor(fmt.Sprint("0", n), ttl) }

func TestScriptGrantsOnlyAFreeLock(t *testing.T) {
	checkRules(t, []rule{
		{
			name:    "a free lock",
			batch:   requests{{Op: acquire}},
			want:    "done token",
			changes: keys{held("mine", lease), counter(token)},
		},
		{
			name:  "a held lock",
			given: keys{held("yours", lease/2)},
			batch: requests{{Op: acquire}, {Op: acquire, Ticket: ticket}},
			want:  "held, held",
		},
		{
			name:  "a holder whose value ends like a reservation",
			given: keys{held("yours "+transport.ReservedPrefix+ticket, lease)},
			batch: requests{{Op: acquire, Ticket: ticket}},
			want:  "held",
		},
		{
			name:    "another library's lock of a different type",
			given:   keys{held(otherType, lease)},
			batch:   requests{{Op: acquire}},
			want:    "held",
			changes: keys{counter(token)},
		},
		{
			name:    "a key that cannot be read",
			refuses: []string{"MGET", "GET lock"},
			given:   keys{held("yours", lease/2)},
			batch:   requests{{Op: acquire}},
			want:    "error",
		},
		{
			name:  "a duplicate request",
			given: keys{held("mine", lease/2), counter(token)},
			batch: requests{{Op: acquire}},
			want:  "done token",
		},
		{
			name:    "a duplicate request in one batch",
			batch:   requests{{Op: acquire}, {Op: acquire}},
			want:    "done token, done token",
			changes: keys{held("mine", lease), counter(token)},
		},
		{
			name:    "the counter cannot be written",
			refuses: []string{setCounter},
			batch:   requests{{Op: acquire}},
			want:    "error",
		},
		{
			name:    "the key cannot be written",
			refuses: []string{setLock},
			batch:   requests{{Op: acquire}},
			want:    "error",
			changes: keys{counter(token)},
		},
		{
			name:    "a request does not get its batch's lease and retention",
			batch:   requests{{Op: extend, TTL: time.Second, Retention: time.Minute}, {Op: acquire}},
			want:    "gone, done token",
			changes: keys{held("mine", lease), counter(token)},
		},
	})
}

func TestScriptAdvancesTheCounterForEachGrant(t *testing.T) {
	checkRules(t, []rule{
		{
			name:    "a proposal that equals the counter",
			given:   keys{counter(token)},
			batch:   requests{{Op: acquire}},
			want:    "done token+1",
			changes: keys{held("mine", lease), counter(token + 1)},
		},
		{
			name:    "a proposal below the counter",
			given:   keys{counter(token + 5)},
			batch:   requests{{Op: acquire}},
			want:    "done token+6",
			changes: keys{held("mine", lease), counter(token + 6)},
		},
		{
			name:    "spare tokens that fit below the proposal",
			given:   keys{counter(token - 4)},
			batch:   requests{{Op: acquire, Spare: 3}},
			want:    "done token",
			changes: keys{held("mine", lease), counter(token)},
		},
		{
			name:    "spare tokens that do not fit below the proposal",
			given:   keys{counter(token - 3)},
			batch:   requests{{Op: acquire, Spare: 3}},
			want:    "done token+1",
			changes: keys{held("mine", lease), counter(token + 1)},
		},
		{
			name:    "a proposal far behind the clock",
			batch:   requests{{Op: acquire, Token: now - 2*second - 1}},
			want:    "done now",
			changes: keys{held("mine", lease), counter(now)},
		},
		{
			name:    "a proposal far ahead of the clock",
			batch:   requests{{Op: acquire, Token: now + 2*second + 1}},
			want:    "done now",
			changes: keys{held("mine", lease), counter(now)},
		},
		{
			name:    "a proposal before its earliest time",
			batch:   requests{{Op: acquire, Bound: now + 1}},
			want:    "done now",
			changes: keys{held("mine", lease), counter(now)},
		},
		{
			name:  "a counter that is not a whole number",
			given: keys{counterFor("1.5", retention)},
			batch: requests{{Op: acquire}},
			want:  "bad counter",
		},
		{
			name:  "a counter that would reach the limit",
			given: keys{counter(1<<53 - 1)},
			batch: requests{{Op: acquire}},
			want:  "bad counter",
		},
		{
			name:  "a counter at the limit",
			given: keys{held("mine", lease/2), counter(1 << 53)},
			batch: requests{{Op: acquire}, {Op: confirm}, {Op: extend}, {Op: repair}},
			want:  "bad counter, bad counter, bad counter, bad counter",
		},
		{
			name:  "a counter of a different type",
			given: keys{counterFor(otherType, forever)},
			batch: requests{{Op: acquire, Retention: forever}},
			want:  "error",
		},
	})
}

func TestScriptKeepsTheCounterForItsRetention(t *testing.T) {
	checkRules(t, []rule{
		{
			name:    "an endless retention",
			batch:   requests{{Op: acquire, Retention: forever}},
			want:    "done token",
			changes: keys{held("mine", lease), longLived(token, forever)},
		},
		{
			name:    "a retention of more than a day",
			batch:   requests{{Op: acquire, Retention: 2 * day}},
			want:    "done token",
			changes: keys{held("mine", lease), longLived(token, 2*day)},
		},
		{
			name:    "a counter without a TTL",
			given:   keys{counterFor(1, forever)},
			batch:   requests{{Op: acquire}},
			want:    "done token",
			changes: keys{held("mine", lease), longLived(token, forever)},
		},
		{
			name:    "a counter with a longer TTL",
			given:   keys{counterFor(1, 2*retention)},
			batch:   requests{{Op: acquire}},
			want:    "done token",
			changes: keys{held("mine", lease), counterFor(token, 2*retention)},
		},
		{
			name:    "a long-lived counter whose TTL cannot be read",
			refuses: []string{"PTTL"},
			given:   keys{longLived(1, 2*day)},
			batch:   requests{{Op: acquire}},
			want:    "done token",
			changes: keys{held("mine", lease), longLived(token, forever)},
		},
		{
			name:    "a counter that is a minute beyond the tolerance",
			given:   keys{counter(now + 62*second - 1)},
			batch:   requests{{Op: acquire}},
			want:    "done token+63000000",
			changes: keys{held("mine", lease), counterFor(now+62*second, retention+time.Minute)},
		},
	})
}

func TestScriptStartsACounterAboveThoseOfStrictMode(t *testing.T) {
	floor := key{transport.MarkerKey, fmt.Sprint("abc ", token+5), forever}
	shared := func(n transport.Token) key { return key{transport.SharedCounterKey("lock"), fmt.Sprint(n), forever} }
	checkRules(t, []rule{
		{
			name:    "the floor is higher",
			given:   keys{floor, shared(token + 3)},
			batch:   requests{{Op: acquire}},
			want:    "done token+6",
			changes: keys{held("mine", lease), counter(token + 6)},
		},
		{
			name:    "the shared counter is higher",
			given:   keys{floor, shared(token + 8)},
			batch:   requests{{Op: acquire}},
			want:    "done token+9",
			changes: keys{held("mine", lease), counter(token + 9)},
		},
		{
			name:    "a hook adds a prefix",
			prefix:  "app:",
			given:   keys{floor, shared(token + 8)},
			batch:   requests{{Op: acquire}},
			want:    "done token+9",
			changes: keys{held("mine", lease), counter(token + 9)},
		},
	})
}

func TestScriptConfirmsATokenOnlyIfItStoresIt(t *testing.T) {
	checkRules(t, []rule{
		{
			name:    "a lower counter",
			given:   keys{held("mine", lease/2), counter(token - 5)},
			batch:   requests{{Op: confirm}},
			want:    "done token",
			changes: keys{counter(token)},
		},
		{
			name:  "a higher counter",
			given: keys{held("mine", lease/2), counter(token + 5)},
			batch: requests{{Op: confirm}},
			want:  "ahead token+5",
		},
		{
			name:  "a corrupt counter",
			given: keys{held("mine", lease/2), counterFor("text", retention)},
			batch: requests{{Op: confirm}},
			want:  "bad counter",
		},
		{
			name:    "the counter cannot be written",
			refuses: []string{setCounter},
			given:   keys{held("mine", lease/2), counter(token - 5)},
			batch:   requests{{Op: confirm}},
			want:    "error",
		},
		{
			name:  "a free lock",
			batch: requests{{Op: confirm}},
			want:  "gone",
		},
		{
			name:  "another holder",
			given: keys{held("yours", lease/2)},
			batch: requests{{Op: confirm}},
			want:  "held",
		},
	})
}

func TestScriptExtendsOnlyTheHoldersLease(t *testing.T) {
	checkRules(t, []rule{
		{
			name:    "the key and the counter are renewed",
			given:   keys{held("mine", lease/2), counterFor(token, time.Minute)},
			batch:   requests{{Op: extend}},
			want:    "done token",
			changes: keys{held("mine", lease), counter(token)},
		},
		{
			name:    "a lower counter",
			given:   keys{held("mine", lease/2), counter(token - 5)},
			batch:   requests{{Op: extend}},
			want:    "done token",
			changes: keys{held("mine", lease), counter(token)},
		},
		{
			name:    "a higher counter",
			given:   keys{held("mine", lease/2), counter(token + 5)},
			batch:   requests{{Op: extend}},
			want:    "done token+5",
			changes: keys{held("mine", lease)},
		},
		{
			name:  "a free lock",
			given: keys{counter(token)},
			batch: requests{{Op: extend}},
			want:  "gone",
		},
		{
			name:  "another holder",
			given: keys{held("yours", lease/2), counter(token)},
			batch: requests{{Op: extend}},
			want:  "held",
		},
		{
			name:    "after a release in the same batch",
			given:   keys{held("mine", lease/2), counter(token)},
			batch:   requests{{Op: release}, {Op: extend}},
			want:    "done, gone",
			changes: keys{held("", 0)},
		},
		{
			name:  "a late extension",
			given: keys{held("mine", 2*lease), counter(token)},
			batch: requests{{Op: extend}},
			want:  "done token",
		},
		{
			name:    "a short extension if the TTL cannot be read",
			refuses: []string{"PTTL"},
			given:   keys{held("mine", 2*lease), counter(token)},
			batch:   requests{{Op: extend, Short: true}},
			want:    "done token",
		},
		{
			name:    "the key cannot be renewed",
			refuses: []string{"PEXPIRE lock"},
			given:   keys{held("mine", lease/2), counter(token)},
			batch:   requests{{Op: extend}},
			want:    "error",
		},
		{
			name:    "the counter cannot be renewed",
			refuses: []string{"PEXPIRE {lock}:fence"},
			given:   keys{held("mine", lease/2), counter(token)},
			batch:   requests{{Op: extend}},
			want:    "error",
			changes: keys{held("mine", lease)},
		},
		{
			name:    "the counter cannot be raised",
			refuses: []string{setCounter},
			given:   keys{held("mine", lease/2), counter(token - 5)},
			batch:   requests{{Op: extend}},
			want:    "error",
			changes: keys{held("mine", lease)},
		},
	})
}

func TestScriptRepairsOnlyAFreeLock(t *testing.T) {
	checkRules(t, []rule{
		{
			name:    "a lower counter",
			given:   keys{counter(token - 5)},
			batch:   requests{{Op: repair}},
			want:    "done token",
			changes: keys{held("mine", lease), counter(token)},
		},
		{
			name:    "a higher counter",
			given:   keys{counter(token + 5)},
			batch:   requests{{Op: repair}},
			want:    "done token+5",
			changes: keys{held("mine", lease)},
		},
		{
			name:  "another holder",
			given: keys{held("yours", lease/2)},
			batch: requests{{Op: repair}},
			want:  "held",
		},
		{
			name:  "a late repair",
			given: keys{held("mine", 2*lease), counter(token)},
			batch: requests{{Op: repair}},
			want:  "done token",
		},
		{
			name:    "the counter cannot be written",
			refuses: []string{setCounter},
			batch:   requests{{Op: repair}},
			want:    "error",
		},
		{
			name:    "the key cannot be written",
			refuses: []string{setLock},
			batch:   requests{{Op: repair}},
			want:    "error",
			changes: keys{counter(token)},
		},
	})
}

func TestScriptLeavesAnotherHoldersKeyAlone(t *testing.T) {
	checkRules(t, []rule{
		{
			name:  "a release",
			given: keys{held("yours", lease/2)},
			batch: requests{{Op: release}},
			want:  "held",
		},
		{
			name:  "a release after a wait",
			given: keys{held("yours", lease/2)},
			batch: requests{{Op: release, Ticket: ticket}},
			want:  "held",
		},
		{
			name:  "a release with a minimum hold",
			given: keys{held("yours", lease/2)},
			batch: requests{{Op: release, Keep: time.Second}},
			want:  "held",
		},
		{
			name:  "a release, if the other holder is revoked",
			given: keys{held("yours"+transport.RevokedSuffix, lease)},
			batch: requests{{Op: release, Ticket: ticket}},
			want:  "held",
		},
		{
			name:  "a revocation",
			given: keys{held("yours", lease/2)},
			batch: requests{{Op: revoke}},
			want:  "gone",
		},
		{
			name:  "a waiter that joins and leaves",
			given: keys{held("yours", lease/2)},
			batch: requests{
				{Op: transport.OpWait, Value: ticket},
				{Op: transport.OpLeave, Value: ticket, Wake: true},
			},
			want: "held until +5001, done",
		},
	})
}

func TestScriptBlocksTheLockAndLateRequestsAfterAHolderEnds(t *testing.T) {
	checkRules(t, []rule{
		{
			name:    "a minimum hold",
			given:   keys{held("mine", lease/2), counter(token)},
			batch:   requests{{Op: release, Keep: time.Second}, {Op: acquire}, {Op: confirm}, {Op: extend}, {Op: repair}},
			want:    "done, held, held, held, held",
			changes: keys{held("mine"+transport.KeptSuffix, time.Second)},
		},
		{
			name:    "a revocation",
			given:   keys{held("mine", lease/2), counter(token)},
			batch:   requests{{Op: revoke}, {Op: acquire}, {Op: confirm}, {Op: extend}, {Op: repair}},
			want:    "held, held, held, held, held",
			changes: keys{held("mine"+transport.RevokedSuffix, lease/2)},
		},
	})
}

func TestScriptTreatsEachSlotAsALock(t *testing.T) {
	kind, name := transport.Kind{Slots: 3, Slot: 1}, transport.SlotKey("lock", 1)
	slot := func(value string, ttl time.Duration) key { return key{name, value, ttl} }
	slotCounter := key{transport.CounterKey(name), fmt.Sprint(token), retention}
	checkRules(t, []rule{
		{
			name:    "any slot",
			given:   keys{held("yours", lease/2)},
			batch:   requests{{Op: acquire, Slots: 3, AnySlot: true}},
			want:    "done token in slot 1 of hoo",
			changes: keys{slot("mine", lease), slotCounter},
		},
		{
			name:  "a held slot",
			given: keys{held("theirs", lease), slot("yours", lease)},
			batch: requests{{Op: acquire, Kind: kind}},
			want:  "held",
		},
		{
			name:    "a repair",
			batch:   requests{{Op: repair, Kind: kind}},
			want:    "done token",
			changes: keys{slot("mine", lease), slotCounter},
		},
		{
			name:  "a late repair",
			given: keys{slot("mine", 2*lease), slotCounter},
			batch: requests{{Op: repair, Kind: kind}},
			want:  "done token",
		},
		{
			name:    "a revocation",
			given:   keys{slot("mine", lease)},
			batch:   requests{{Op: revoke, Kind: kind}},
			want:    "held",
			changes: keys{slot("mine"+transport.RevokedSuffix, lease)},
		},
	})
}
