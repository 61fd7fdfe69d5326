package verify

import "slices"

// This file lists the checkers, one for each documented guarantee.

// A Checker identifies the checks of one guarantee in redlock/doc.go or docs/design/guarantees.md.
type Checker struct {
	Name     string // for Config.OnlyChecker, and for its mutants in chaos/internal/mutants
	Sentence string // the first words of the guarantee
}

// allCheckers is complete once the package has been initialized.
var allCheckers []*Checker

// Checkers returns all checkers. [Run] applies each of them to every plan.
func Checkers() []*Checker { return slices.Clone(allCheckers) }

// newChecker registers a checker. A test in chaos/internal/mutants searches this file for its calls.
func newChecker(name, sentence string) *Checker {
	c := &Checker{Name: name, Sentence: sentence}
	allCheckers = append(allCheckers, c)
	return c
}

// Safety, checked in check_safety.go.
var (
	oneHolder             = newChecker("one-holder", "At most one client considers a lock valid")
	slotsHaveOneHolder    = newChecker("slots", "With n slots")
	readersExcludeWriters = newChecker("readers", "Readers (WithShared) never overlap with a writer")
	holdIsKept            = newChecker("minimum-hold", "No client gets a lock before its minimum hold")
	revocationWaits       = newChecker("revocation-waits", "A revocation (Client.Revoke) lets no client in")
	tokensDiffer          = newChecker("tokens-differ", "Two grants of one lock have different tokens")
	tokensRise            = newChecker("tokens-rise", "If one grant was returned before another was requested")
	readersTokensRise     = newChecker("readers-tokens", "If both are grants to readers")
	faultyMasters         = newChecker("faulty-masters",
		"The guarantees on holders, minimum holds, revocations and tokens")
	lossIsWaitedOut = newChecker("lost-keys", "A restart without an append-only file, or an eviction, gives")
)

// Progress, checked in check_progress_*.go and check_survival.go.
var (
	freeLockIsGranted         = newChecker("free-lock", "A free lock can be acquired")
	raceHasWinner             = newChecker("race", "If clients ask for a free lock at the same time")
	waitersAreServed          = newChecker("passed-over", "No waiter is passed over forever")
	waitersAreQuiet           = newChecker("load", "A waiter sends almost nothing")
	vanishedWaitersAreSkipped = newChecker("vanished-waiters", "Waiters that vanish delay the next one")
	deadHolderFreesLock       = newChecker("gone-holder", "A lock whose holder is gone is free")
	leaderIsReplaced          = newChecker("leader", "A leader (Client.Lead) that is stopped is replaced")
	slowMastersDelayNothing   = newChecker("slow-masters", "No call waits for the slower masters")
	overloadMakesCallersWait  = newChecker("overload", "A client that is offered more calls")
	locksSurvive              = newChecker("survival", "A lock that is extended")
)

// Time bounds and cleanup, checked in check_timeouts.go, check_loss.go, check_keys.go and
// check_close.go.
var (
	callsTimeOut           = newChecker("timeouts", "No call but an extension waits longer")
	extensionEndsWithLease = newChecker("extension", "An extension waits for slow masters")
	holdFollowsGrant       = newChecker("hold-follows-grant", "An attempt asks for no minimum hold")
	waitsEndWithContext    = newChecker("context", "Every wait for a lock, an extension or a release")
	revocationIsExact      = newChecker("revocation-exact", "A revocation affects only")
	badInput               = newChecker("bad-input", "Bad input is refused")
	lossIsSignaled         = newChecker("loss", "The loss of a lock is signaled once")
	keysAreDeleted         = newChecker("leftover", "A key that a failed attempt or a release leaves")
	keysExpire             = newChecker("expiry", "Even if it does not, the key expires")
	goroutinesEnd          = newChecker("close", "Every goroutine ends")
)
