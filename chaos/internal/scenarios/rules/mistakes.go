package rules

import "github.com/quorumlock/quorumlock/chaos"

const (
	oneSet   = "set the key and its expiry in one command (SET key value NX PX ttl_ms)"
	ifOwnKey = "give each grant a random value, and use a single script to check that value and "
	reload   = "reload a script after a NOSCRIPT error, or fall back to EVAL, because a restart empties the script cache"
)

// Acquisition bugs.
var (
	grantsHeldLock = chaos.Mistake{
		What: "a client got a lock that another client held",
		Mend: oneSet + ", and grant the lock only if that succeeded",
	}
	checksThenSets = chaos.Mistake{
		What: "two clients that asked at the same time both got the lock",
		Mend: "do not check the key in one command and set it in another: " + oneSet,
	}
	racyTakeover = chaos.Mistake{
		What: "two clients both took over an expired lock",
		Mend: "let the master expire the key, and never delete or overwrite it in an acquire: " + oneSet,
	}
	remembersGrant = chaos.Mistake{
		What: "a client granted itself the lock, because it had held the lock before",
		Mend: "ask the masters in every acquire; a reentrant lock may skip that only until its lease expires, and must keep the original expiry",
	}
	expiryNotAtomic = chaos.Mistake{
		What:     "the lock was not freed after a client died while acquiring it",
		Mend:     oneSet,
		Liveness: true,
	}
	needsAllMasters = chaos.Mistake{
		What:     "no client got the free lock while a minority of the masters was down",
		Mend:     "ask the other masters even if one fails, with a timeout much shorter than the lease, and grant the lock if a majority agrees",
		Liveness: true,
	}
)

// Vote-counting bugs.
var (
	countsSilence = chaos.Mistake{
		What: "a client got the lock while a majority of the masters did not reply",
		Mend: "count a timeout as a refusal, and require grants from more than half of all masters",
	}
	countsRefusals = chaos.Mistake{
		What: "a client got the lock while a majority of the masters had another client's key",
		Mend: "count only the masters that set the key, not every master that replied, and reset the vote count for every attempt",
	}
	stopsAtRefusal = chaos.Mistake{
		What:     "a client did not get the lock although a majority of the masters was free",
		Mend:     "ask the other masters even if one has another client's key, and grant the lock if a majority has set the key",
		Liveness: true,
	}
	addsUpVotes = chaos.Mistake{
		What: "a client combined votes from several attempts into a majority",
		Mend: "reset the vote count for every attempt and extension, including retries, and count only the replies to the current round of requests",
	}
	// From the masters' state, combining the votes of two attempts is indistinguishable from
	// measuring the lease from a late reply, so the advice covers both.
	reliesOnOldVotes = chaos.Mistake{
		What: "after an interrupted call, the client's lease lasted longer than its keys on a majority of the masters",
		Mend: "reset the vote count for every attempt, including retries, and measure the lease from before that attempt's first request",
	}
)

// Lease bugs.
var (
	shortLease = chaos.Mistake{
		What: "the key was gone while its holder considered the lock valid",
		Mend: "make the key last for the whole lease (PX takes milliseconds), measure the lease from before the request, and report the time left in remaining_ms",
	}
	endlessLease = chaos.Mistake{
		What:     "a paused holder's lock was still held after three leases",
		Mend:     "let the key expire after ttl_ms (PX and PEXPIRE take milliseconds, EX and EXPIRE seconds), and never renew it in a refused attempt",
		Liveness: true,
	}
	ignoresElapsedTime = chaos.Mistake{
		What: "after a slow reply, the client's lease lasted longer than its keys",
		Mend: "measure the lease from before the request, not from the reply",
	}
	ignoresTimeouts = chaos.Mistake{
		What: "after a timeout, the client's lease lasted longer than its keys",
		Mend: "measure the lease from before the first request, so that time spent waiting for an unresponsive master is deducted too",
	}
	grantsTooLate = chaos.Mistake{
		What: "a client was granted the lock after its lease had expired",
		Mend: "read the clock again after the last reply and, if no time remains, release the lock and fail the attempt",
	}
	ignoresDrift = chaos.Mistake{
		What: "a lease lasted at least as long as its keys, so a master with a faster clock would free the lock early",
		Mend: "subtract an allowance for clock drift from the lease, such as 1 % of ttl_ms plus 2 ms",
	}
)

// Release bugs.
var (
	releasesNothing = chaos.Mistake{
		What:     "the lock was still held after it was released",
		Mend:     "delete the key on every master, checking it against the same value that the acquire set",
		Liveness: true,
	}
	refusalFreesLock = chaos.Mistake{
		What: "a refused attempt freed the holder's lock",
		Mend: ifOwnKey + "delete the key",
	}
	deletesOtherKey = chaos.Mistake{
		What: "a late request deleted the next holder's key",
		Mend: ifOwnKey + "delete the key",
	}
	deletesInCleanup = chaos.Mistake{
		What: "a failed attempt deleted the holder's key",
		Mend: ifOwnKey + "delete the key, even after a failed attempt",
	}
	reusesValue = chaos.Mistake{
		What: "a late release deleted the key of a later grant to the same client",
		Mend: "generate a new random value per attempt, not per client, and use a single script to check that value and delete the key",
	}
	leavesKeys = chaos.Mistake{
		What:     "a failed attempt left its keys on the masters",
		Mend:     "send the release to every master after a failed attempt",
		Liveness: true,
	}
	releaseStopsEarly = chaos.Mistake{
		What:     "a release did not reach every master that was up",
		Mend:     "send the release to every master without stopping at an error or a majority, and do the same after a failed attempt",
		Liveness: true,
	}
	skipsLostGrant = chaos.Mistake{
		What:     "a key was left on a master whose reply was lost",
		Mend:     "send the release to every master, including any that did not appear to grant the lock",
		Liveness: true,
	}
)

// Extension bugs.
var (
	renewsOtherKey = chaos.Mistake{
		What: "a late request renewed the next holder's key",
		Mend: ifOwnKey + "call PEXPIRE",
	}
	shortExtension = chaos.Mistake{
		What: "an extended lease lasted longer than its keys",
		Mend: "call PEXPIRE with ttl_ms on every master, and measure the new lease from before the request",
	}
	extendsTooLate = chaos.Mistake{
		What: "an extension succeeded after the new lease had expired",
		Mend: "read the clock again after the last reply, and fail the extension if no time remains",
	}
	extensionIgnoresDrift = chaos.Mistake{
		What: "an extended lease lasted at least as long as its keys, so a master with a faster clock would free the lock early",
		Mend: "subtract an allowance for clock drift from an extended lease too, such as 1 % of ttl_ms plus 2 ms",
	}
	extensionStopsAtRefusal = chaos.Mistake{
		What:     "a client could not extend its lease although a majority of the masters had its key",
		Mend:     "ask the other masters even if one lacks the key, and extend the lease if a majority renewed the key",
		Liveness: true,
	}
	extendsLostKeys = chaos.Mistake{
		What: "a client extended its lease although only a minority of the masters had its key",
		Mend: "count only the masters that renewed the client's own key, not every master that replied, and require more than half of all masters",
	}
	extensionNeedsAll = chaos.Mistake{
		What:     "a client could not extend its lease while only a minority of the masters was faulty",
		Mend:     "ask the other masters even if one fails, with a timeout much shorter than the lease, and extend the lease if a majority agrees",
		Liveness: true,
	}
	extendsWithoutMajority = chaos.Mistake{
		What: "a client extended its lease without a majority of the masters",
		Mend: "fail an extension unless more than half of all masters have renewed the key",
	}
)

// Bugs that appear only after many failures.
var (
	shrinksQuorum = chaos.Mistake{
		What: "after many failures, a client got the lock without a majority of the masters",
		Mend: "require grants from more than half of all masters, including those that the client skips after errors, and never grant the lock with fewer votes",
	}
	extensionShrinksQuorum = chaos.Mistake{
		What: "after many failures, a client extended its lease without a majority of the masters",
		Mend: "require renewals from more than half of all masters, including those that the client skips after errors",
	}
	dropsMaster = chaos.Mistake{
		What:     "a client still could not get the lock a minute after a failed master had recovered",
		Mend:     "retry a failed master within a minute, on a new connection, and " + reload,
		Liveness: true,
	}
	skipsFailedMaster = chaos.Mistake{
		What:     "a release left the key on a master whose earlier replies were lost",
		Mend:     "send the release to every master, including any that the client skips after errors",
		Liveness: true,
	}
)

// failsAfterRestart returns the bug of a call that stops working once the masters have restarted.
func failsAfterRestart(call chaos.Call) chaos.Mistake {
	return chaos.Mistake{
		What:     "every " + string(call) + " failed after the masters had restarted",
		Mend:     reload + ", and replace broken connections",
		Liveness: true,
	}
}

// Token bugs.
var (
	tokenRepeats = chaos.Mistake{
		What: "a grant's token was not larger than the previous grant's",
		Mend: "take the token from a counter on the masters that is not reset when the lock is released or expires",
	}
	tokenNotAtomic = chaos.Mistake{
		What: "two clients got tokens that did not match the order of their grants",
		Mend: "increment the counter in the same script that sets the key",
	}
	tokenNotStored = chaos.Mistake{
		What: "the token did not increase when a different majority of the masters granted the lock",
		Mend: "take the largest counter from a majority, and store it on a majority before you grant the lock",
	}
)
