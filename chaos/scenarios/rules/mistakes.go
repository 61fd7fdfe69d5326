package rules

import "github.com/quorumlock/quorumlock/chaos"

const (
	oneSet   = "set the key and its expiry in one command (SET key value NX PX ttl_ms)"
	ifOwnKey = "give each grant a random value, and let one script compare the key with it and "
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
		Mend: "ask the masters in every acquire; a reentrant lock may skip that only until its lease expires, and must keep that end",
	}
	expiryNotAtomic = chaos.Mistake{
		What:     "the lock stayed taken after a client died in its acquire",
		Mend:     oneSet,
		Liveness: true,
	}
	needsAllMasters = chaos.Mistake{
		What:     "no client got the free lock while a minority of the masters was down",
		Mend:     "ask the other masters even if one fails, with a timeout far below the lease, and grant the lock if a majority did",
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
		What: "a client got the lock while a majority of the masters had the key of another client",
		Mend: "count only the masters that have set the key, not those that replied, and begin each attempt with no votes",
	}
	stopsAtRefusal = chaos.Mistake{
		What:     "a client did not get the lock although a majority of the masters was free",
		Mend:     "ask the other masters even if one has the key of another client, and grant the lock if a majority has set the key",
		Liveness: true,
	}
	addsUpVotes = chaos.Mistake{
		What: "a client added up the votes of several attempts to a majority",
		Mend: "begin each attempt and each extension with no votes, also a retry, and count only the replies to its own requests",
	}
	// From the masters' state, combining the votes of two attempts is indistinguishable from
	// measuring the lease from a late reply, so the advice covers both.
	reliesOnOldVotes = chaos.Mistake{
		What: "after an interrupted call, the client's lease lasted longer than its keys on a majority",
		Mend: "begin each attempt with no votes, also a retry, and count the lease from before that attempt's first request",
	}
)

// Lease bugs.
var (
	shortLease = chaos.Mistake{
		What: "the key was gone while its holder considered the lock valid",
		Mend: "let the key last for the whole lease (PX takes milliseconds), count the lease from before the request, and report its rest in remaining_ms",
	}
	endlessLease = chaos.Mistake{
		What:     "the lock of a stopped holder was still taken after three leases",
		Mend:     "let the key expire after ttl_ms (PX and PEXPIRE take milliseconds, EX and EXPIRE seconds), and never renew it in a refused attempt",
		Liveness: true,
	}
	ignoresElapsedTime = chaos.Mistake{
		What: "after a slow reply, the client's lease lasted longer than its keys",
		Mend: "count the lease from before the request, not from the reply",
	}
	ignoresTimeouts = chaos.Mistake{
		What: "after a timeout, the client's lease lasted longer than its keys",
		Mend: "count the lease from before the first request, so that the wait for a silent master shortens it too",
	}
	grantsTooLate = chaos.Mistake{
		What: "a client was granted the lock after its lease had ended",
		Mend: "read the clock again after the last reply, and refuse the grant and release it if no time remains",
	}
	ignoresDrift = chaos.Mistake{
		What: "a lease lasted at least as long as its keys, so a master with a faster clock would end it early",
		Mend: "subtract an allowance for clock drift from the lease, such as 1 % of ttl_ms plus 2 ms",
	}
)

// Release bugs.
var (
	releasesNothing = chaos.Mistake{
		What:     "the lock stayed taken after its release",
		Mend:     "delete the key on every master, and compare it with the same value that the acquire has set",
		Liveness: true,
	}
	refusalFreesLock = chaos.Mistake{
		What: "a refused attempt freed the lock of the holder",
		Mend: ifOwnKey + "delete the key",
	}
	deletesOtherKey = chaos.Mistake{
		What: "a late request deleted the key of the next holder",
		Mend: ifOwnKey + "delete the key",
	}
	deletesInCleanup = chaos.Mistake{
		What: "a failed attempt deleted the key of the holder",
		Mend: ifOwnKey + "delete the key, also after a failed attempt",
	}
	reusesValue = chaos.Mistake{
		What: "a late release deleted the key of a later grant to the same client",
		Mend: "draw a new random value for each attempt, not one for each client, and let one script compare the key with it and delete the key",
	}
	leavesKeys = chaos.Mistake{
		What:     "a failed attempt left its keys on the masters",
		Mend:     "send the release to every master after a failed attempt",
		Liveness: true,
	}
	releaseStopsEarly = chaos.Mistake{
		What:     "a release did not reach every master that was up",
		Mend:     "send the release to every master, even after an error or a majority, also after a failed attempt",
		Liveness: true,
	}
	skipsLostGrant = chaos.Mistake{
		What:     "a key stayed on a master whose reply was lost",
		Mend:     "send the release to every master, even to one that seems not to have granted the lock",
		Liveness: true,
	}
)

// Extension bugs.
var (
	renewsOtherKey = chaos.Mistake{
		What: "a late request renewed the key of the next holder",
		Mend: ifOwnKey + "call PEXPIRE",
	}
	shortExtension = chaos.Mistake{
		What: "an extended lease lasted longer than its keys",
		Mend: "call PEXPIRE with ttl_ms on every master, and count the new lease from before the request",
	}
	extendsTooLate = chaos.Mistake{
		What: "an extension succeeded after the new lease had ended",
		Mend: "read the clock again after the last reply, and let the extension fail if no time remains",
	}
	extensionIgnoresDrift = chaos.Mistake{
		What: "an extended lease lasted at least as long as its keys, so a master with a faster clock would end it early",
		Mend: "subtract an allowance for clock drift from an extended lease too, such as 1 % of ttl_ms plus 2 ms",
	}
	extensionStopsAtRefusal = chaos.Mistake{
		What:     "a client could not extend its lease although a majority of the masters had its key",
		Mend:     "ask the other masters even if one lacks the key, and extend the lease if a majority has renewed it",
		Liveness: true,
	}
	extendsLostKeys = chaos.Mistake{
		What: "a client extended its lease although only a minority of the masters had its key",
		Mend: "count only the masters that have renewed the client's own key, not those that replied, and require more than half of all masters",
	}
	extensionNeedsAll = chaos.Mistake{
		What:     "a client could not extend its lease while only a minority of the masters had a fault",
		Mend:     "ask the other masters even if one fails, with a timeout far below the lease, and extend the lease if a majority did",
		Liveness: true,
	}
	extendsWithoutMajority = chaos.Mistake{
		What: "a client extended its lease without a majority of the masters",
		Mend: "let an extension fail unless more than half of all masters have renewed the key",
	}
)

// Bugs that appear only after many failures.
var (
	shrinksQuorum = chaos.Mistake{
		What: "after many failures, a client got the lock without a majority of the masters",
		Mend: "require grants from more than half of all masters, also of those that the client skips after errors, and never grant the lock without them",
	}
	extensionShrinksQuorum = chaos.Mistake{
		What: "after many failures, a client extended its lease without a majority of the masters",
		Mend: "require renewals from more than half of all masters, also of those that the client skips after errors",
	}
	dropsMaster = chaos.Mistake{
		What:     "a client still got no lock a minute after a failed master had returned",
		Mend:     "ask a failed master again within a minute, on a new connection",
		Liveness: true,
	}
	skipsFailedMaster = chaos.Mistake{
		What:     "a release left the key on a master whose earlier replies were lost",
		Mend:     "send the release to every master, even to one that the client skips after errors",
		Liveness: true,
	}
)

// Token bugs.
var (
	tokenRepeats = chaos.Mistake{
		What: "a grant had no larger token than the grant before it",
		Mend: "take the token from a counter on the masters, which neither a release nor the end of a lease resets",
	}
	tokenNotAtomic = chaos.Mistake{
		What: "two clients got their tokens in another order than the lock",
		Mend: "increment the counter in the same script that sets the key",
	}
	tokenNotStored = chaos.Mistake{
		What: "another majority of the masters gave no larger token",
		Mend: "take the largest counter of a majority, and store it on a majority before you grant the lock",
	}
)
