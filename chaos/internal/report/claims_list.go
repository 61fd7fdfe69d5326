package report

import (
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
)

// trialOf returns the trial for cell, which has the form "WORLD FAULT SCHEME GUARD OUTCOME".
// OUTCOME becomes the trial's listed outcome, and s is the side that it supports. The what argument
// describes the run to the reader.
func trialOf(s side, cell, what string) trial {
	fields := strings.Fields(cell)
	return trial{
		What:   what,
		side:   s,
		world:  fields[0],
		at:     gridKey{fields[1], fields[2], chaos.Guard(fields[3])},
		listed: chaos.Outcome(fields[4]),
	}
}

// optional marks a trial that only confirms another one, so that results without it keep their ruling.
func optional(t trial) trial {
	t.optional = true
	return t
}

const holdersFinding = "When the guard also checked who held a token, no update was lost. "

// questions returns the claims from both articles, paraphrased and grouped by question. A finding
// must state only what its trials show.
func questions() []question {
	const (
		purpose    = "What are you using that lock for?"
		protecting = "Protecting a resource with a lock"
		fencing    = "Making the lock safe with fencing"
		timings    = "Breaking Redlock with bad timings"
		tokens     = "Distributed locks, auto release, and tokens"
		models     = "Let's talk about system models"
		delays     = "Network delays & co"
		digression = "Digression about network delays"
		fsync      = "Fsync or not?"
	)
	return []question{{
		Text:   "Does the lock alone protect data?",
		Right:  "Kleppmann",
		Answer: "No. A holder that is paused, or whose write is late, overwrites the next holder's work. antirez does not deny this.",
		Kleppmann: []claim{{
			ID:      "K2",
			Section: protecting,
			Says:    "A holder can be paused until its lease has expired, and then write as if it still had the lock.",
			Finding: "The paused holder's write corrupted the data, whether the lock had one, five or six masters.",
			Trials: []trial{
				trialOf(inFavor, "live gc-pause redlock-published no-guard breaks", "A paused holder, five masters"),
				trialOf(inFavor, "live gc-pause redlock-six no-guard breaks", "This project's client on six masters"),
				trialOf(inFavor, "live gc-pause redlock-one no-guard breaks", "This project's client on one master"),
			},
		}, {
			ID:      "K3",
			Section: protecting,
			Says:    "Checking the lease right before the write does not help.",
			Finding: "The holder checked its lease, was then paused, and corrupted the data when it resumed.",
			Trials: []trial{
				trialOf(inFavor, "live check-before-write redlock-published no-guard breaks", "A pause between check and write"),
			},
		}, {
			ID:      "K4",
			Section: protecting,
			Says:    "No pause is needed: the network can deliver a write a minute late.",
			Finding: "A delayed write corrupted the data, even with a lock that renews itself.",
			Trials: []trial{
				trialOf(inFavor, "live delayed-write redlock-published no-guard breaks", "A write arrives after its lease has expired"),
				trialOf(inFavor, "sim late-write redlock-watchdog no-guard breaks", "A write times out under a lock that renews itself"),
			},
		}},
		Antirez: []claim{{
			ID:       "A13",
			Section:  digression,
			Says:     "A lot can be done about long process pauses, but little about network delays.",
			measured: Results.judgePauses,
		}},
	}, {
		Text:   "Does a delay break Redlock while a client acquires the lock?",
		Right:  "antirez",
		Answer: "No. The client checks the time after the masters have replied, and discards a late grant.",
		Kleppmann: []claim{{
			ID:      "K8",
			Section: timings,
			Says:    "If a client is paused while the masters' grants are on their way, two clients end up with the lock.",
			Finding: "His example broke only a client that does not check the time after the masters have replied. Redlock has that check. A pause after the " +
				"check does break the lock (K2).",
			Trials: []trial{
				trialOf(against, "live pause-in-acquire redlock-published no-guard holds", "His example, with the elapsed-time check"),
				trialOf(control, "live pause-in-acquire redlock-naive no-guard breaks", "The same, with a deliberately flawed lock that lacks the check"),
			},
		}},
		Antirez: []claim{{
			ID:      "A9",
			Section: delays,
			Says:    "A Redlock client reads its clock before and after it asks the masters, so no delay in between can do harm.",
			Finding: "Neither a pause nor late packets led to two holders. The delay only left the holder less time for its work.",
			Trials: []trial{
				trialOf(inFavor, "live pause-in-acquire redlock-published no-guard holds", "A pause before the client reads its grants"),
				trialOf(inFavor, "sim late-packets redlock-published no-guard holds", "Requests and replies delayed by up to several minutes"),
			},
		}, {
			ID:      "A10",
			Section: digression,
			Says:    "With any lock that expires, the client must check the time after acquiring it.",
			Finding: "A pause during the acquisition broke a plain SET NX lock on one Redis, which lacks this check. With the check, one Redis survived that pause.",
			Trials: []trial{
				trialOf(inFavor, "live pause-in-acquire single no-guard breaks", "One master, without the check"),
				trialOf(control, "live pause-in-acquire redlock-one no-guard holds", "One master, with the check"),
			},
		}},
	}, {
		Text:  "Does a clock that jumps break Redlock?",
		Right: "mostly Kleppmann",
		Answer: "Yes. A clock jump on one master lets a second client in if the holder has only a bare majority. A lock on " +
			"six masters survives that. If the clocks of all masters jump, Redlock breaks whatever majority the holder has.",
		Kleppmann: []claim{{
			ID:      "K7",
			Section: timings,
			Says:    "If one master's clock jumps ahead, that master frees the lock early, and a second client can get a majority.",
			Finding: "The jump led to two holders when the first holder had only a bare majority. With six masters, or with a quorum of four out of five, " +
				"this project's client survived it.",
			Trials: []trial{
				trialOf(inFavor, "live clock-jump redlock-published no-guard breaks", "One master's clock jumps during a partition"),
				trialOf(inFavor, "sim master-clock-forward redlock-published no-guard breaks", "Jumps at random moments"),
				trialOf(control, "live clock-jump-alone redlock-published no-guard holds", "A jump while the holder has all five masters"),
				trialOf(control, "live clock-jump redlock-six no-guard holds", "Both faults, on six masters"),
				trialOf(control, "live clock-jump redlock-four-of-five no-guard holds", "Both faults, with a quorum of four of five"),
				trialOf(control, "sim master-clock-forward redlock-six no-guard holds", "Jumps at random moments, on six masters"),
			},
		}},
		Antirez: []claim{{
			ID:      "A7",
			Section: models,
			Says:    "Jumps are avoidable: do not set the clock by hand, and let the time service correct it gradually.",
			Finding: "A run cannot show whether operators avoid every jump. A correction that slowed the holder's clock by 0.5 % did no harm. But by default, " +
				"the time service chrony may slow a clock by 8.33 %. That rate broke the lock, because this project's client has a safety margin of only 1 %. " +
				"Limit the rate, or raise the margin with WithDriftFactor.",
			Trials: []trial{
				trialOf(inFavor, "live slow-clock-within-drift redlock no-guard holds", "0.5 % slow, with a margin of 1 %"),
				trialOf(against, "live slewed-clock redlock no-guard breaks", "8.33 % slow, with a margin of 1 %"),
				trialOf(control, "live slewed-clock redlock-drift no-guard holds", "8.33 % slow, with a margin of 20 %"),
			},
		}, {
			ID:      "A8",
			Section: models,
			Says:    "Kleppmann has a point: Redis and its clients should use the monotonic clock, which cannot be set.",
			Finding: "A client that used the monotonic clock was safe when its wall clock jumped. But the masters in this run still expired their " +
				"keys by the wall clock, so a clock jump on all of them broke the lock.",
			Trials: []trial{
				trialOf(inFavor, "live client-clock-jump redlock no-guard holds", "A jump on a client with a monotonic clock"),
				trialOf(control, "live client-clock-jump redlock-naive no-guard breaks", "A jump on a deliberately flawed client without one"),
				trialOf(control, "live server-clock-jump redlock no-guard breaks", "A jump on all masters"),
			},
		}},
	}, {
		Text:  "Does Redlock need good timing to be safe?",
		Right: "both",
		Answer: "Yes, because a slow clock is enough to break the lock (Kleppmann). But the lock survives a clock that is 10 % slow " +
			"if the client's safety margin is large enough (antirez).",
		Kleppmann: []claim{{
			ID:      "K13",
			Section: "Using time to solve consensus",
			Says: "With a good algorithm, bad timing can only make the lock unavailable. With " +
				"Redlock, it can also make the lock unsafe.",
			Finding: "When masters replied late or kept the lock too long, clients only had to wait. But when a lease expired earlier " +
				"than its holder expected, the lock was unsafe.",
			Trials: []trial{
				trialOf(control, "live majority-hangs redlock no-guard holds", "Three masters hang, and no client gets the free lock"),
				trialOf(control, "live clock-back redlock no-guard holds", "Three clocks jump back, and the next client waits longer"),
				trialOf(inFavor, "live clock-jump redlock no-guard breaks", "One master's clock jumps ahead during a partition"),
				trialOf(inFavor, "live slow-clock redlock no-guard breaks", "The holder's clock is 20 % slow"),
			},
		}},
		Antirez: []claim{{
			ID:      "A6",
			Section: models,
			Says: "Clocks need not show the same time. It is enough that they run at the right speed, with an error of " +
				"about 10 % at most.",
			Finding: "With a clock that was 10 % slow, a safety margin of 20 % was enough, but the default of 1 % was not.",
			Trials: []trial{
				trialOf(against, "live slow-clock-ten-percent redlock no-guard breaks", "10 % slow, with a margin of 1 %"),
				trialOf(control, "live slow-clock-ten-percent redlock-drift no-guard holds", "10 % slow, with a margin of 20 %"),
				trialOf(inFavor, "live opposite-clocks redlock-drift no-guard holds", "The same, with the masters effectively 10 % fast"),
			},
		}},
	}, {
		Text:  "Does Redlock survive the restart of a master?",
		Right: "both",
		Answer: "Yes, if the master keeps its data, or delays its restart until all leases have expired (antirez). No, if it comes back " +
			"immediately without its data while the holder has only a bare majority (Kleppmann). A clock jump can also end the delay too early.",
		Kleppmann: []claim{{
			ID:      "K9",
			Section: timings,
			Says:    "A master that restarts immediately without its data grants the lock a second time.",
			Finding: "With the published algorithm and a bare majority, the empty master gave a second client a majority. " + delayFinding +
				"With six masters, it took two empty masters to break this project's client.",
			Trials: []trial{
				trialOf(inFavor, "live crash-no-persistence redlock-published no-guard breaks", "A master restarts empty during a partition"),
				trialOf(inFavor, "sim master-amnesia redlock-published no-guard breaks", "Empty restarts at random moments"),
				trialOf(control, "live crash-alone redlock-published no-guard holds", "An empty restart while the holder has all five masters"),
				trialOf(control, "live crash-no-persistence redlock no-guard holds", "Both faults, with this project's client"),
				trialOf(control, "sim master-amnesia redlock no-guard holds", "Empty restarts at random moments, with this project's client"),
				trialOf(control, "live crash-all redlock no-guard breaks", "All masters restart empty, and a new process starts"),
				trialOf(control, "live flush redlock no-guard breaks", "A master loses its data unnoticed during a partition"),
				trialOf(control, "live flush redlock-six no-guard holds", "The same, on six masters"),
				trialOf(control, "live two-crashes redlock-six no-guard breaks", "Two of six masters are restored from old backups"),
				trialOf(control, "live two-crashes redlock-four-of-five no-guard holds", "Two of five are restored from old backups, with a quorum of four"),
			},
		}, {
			ID:      "K10",
			Section: timings,
			Says: "One remedy is to delay the restart until all leases have expired. But that delay also depends on a " +
				"clock, and ends too early if the clock jumps.",
			Finding: "A clock jump on the empty master ended the delay (this project's WithRejoinDelay) early, and the lock broke.",
			Trials: []trial{
				trialOf(inFavor, "live rejoin-clock-jump redlock-rejoin no-guard breaks", "The clock jumps during the delay"),
				trialOf(control, "live crash-rejoin redlock-rejoin no-guard holds", "The same delay, without a jump"),
			},
		}},
		Antirez: []claim{{
			ID:      "A11",
			Section: fsync,
			Says:    "There are two remedies: write each change to disk before the reply (fsync), or delay the restart.",
			Finding: "Both remedies worked while the clocks were correct. An fsync once a second was not enough, and a failover can lose a lock too. The run " +
				"does not show whether a disk keeps its data in a power loss.",
			Trials: []trial{
				trialOf(inFavor, "live crash-aof redlock no-guard holds", "A master with fsync is killed and restarts"),
				trialOf(inFavor, "live delayed-restart redlock no-guard holds", "A master restarts empty after the lease has expired"),
				trialOf(inFavor, "sim master-amnesia redlock-rejoin no-guard holds", "Empty restarts at random moments, with a delay"),
				trialOf(control, "live power-loss-everysec redlock no-guard breaks", "A master that fsyncs once a second loses power during a partition"),
				trialOf(control, "sim failover redlock no-guard breaks", "A lagging replica replaces a master"),
			},
		}},
	}, {
		Text:   "Does a fencing token protect the data?",
		Right:  "Kleppmann",
		Answer: "Yes, if the tokens always increase and the resource checks them on reads as well as writes.",
		Kleppmann: []claim{{
			ID:      "K5",
			Section: fencing,
			Says:    "The lock becomes safe if the resource refuses each write whose token is older than that of an earlier write.",
			Finding: "That is true if the new holder writes first, as in his example. If the old holder writes first, the resource must check tokens on " +
				"reads too, as his conclusion prescribes.",
			Trials: []trial{
				trialOf(inFavor, "live gc-pause redlock writes holds", "The new holder writes first; writes are checked"),
				trialOf(against, "live gc-pause-before-write-of-2 redlock writes breaks", "The old holder writes first; writes are checked"),
				trialOf(control, "live gc-pause-before-write-of-2 redlock reads+writes holds", "The same; reads are checked too"),
				trialOf(control, "sim client-pause redlock reads+writes holds", "Pauses of up to several minutes; reads are checked too"),
				trialOf(control, "sim late-write redlock reads+writes holds", "Writes delayed by up to several minutes; reads are checked too"),
			},
		}},
		Antirez: []claim{{
			ID:      "A5",
			Section: tokens,
			Says:    "Because of pauses, a client with an older token can reach the resource after a client with a newer one.",
			Finding: "The old holder wrote between the new holder's read and write. The resource checked tokens only on writes, so it " +
				"accepted both writes, and one update was lost.",
			Trials: []trial{
				trialOf(inFavor, "live gc-pause-before-write-of-2 redlock writes breaks", "Two holders' operations interleave"),
			},
		}},
	}, {
		Text:  "Does a check at the resource need tokens from a consensus system?",
		Right: "mostly antirez",
		Answer: "No. The resource can check a random token or a version number instead. This project's client also creates " +
			"increasing tokens without consensus, but after data loss they rely on the servers' clocks.",
		Kleppmann: []claim{{
			ID:      "K6",
			Section: fencing,
			Says:    "Redlock has no fencing token, and it probably takes a consensus system to create one.",
			Finding: "Redlock as published has no such token, but this project's client generates one without consensus. Sent bare, without the holder's ID, its tokens failed " +
				"after a wrong clock and data loss. " + holdersFinding + "With six masters, bare tokens survived those faults too. A token from INCR on one Redis " +
				"repeated after data loss alone.",
			Trials: []trial{
				trialOf(inFavor, "sim client-pause redlock-published reads+writes breaks", "A paused holder, with a lock that has no token"),
				trialOf(against, "live clock-jump redlock reads+writes holds", "This client's tokens after a clock jump"),
				trialOf(against, "live flush redlock reads+writes holds", "This client's tokens after a master loses its data"),
				trialOf(inFavor, "sim bare-token redlock reads+writes breaks",
					"This client's bare tokens after both faults, in a search that stops at its first failure, even if that is only a bad token"),
				trialOf(control, "sim bare-token redlock-one reads+writes breaks", "The same, on one Redis"),
				trialOf(control, "sim bare-token redlock-six reads+writes holds", "The same, on six masters"),
				optional(trialOf(inFavor, "live bare-token redlock reads+writes breaks",
					"Both faults on five masters, in a scenario that then has both holders write with the same bare token")),
				trialOf(against, "sim lost-memory-and-clock redlock reads+writes holds", "This client's tokens and holders after both faults"),
				optional(trialOf(against, "live failover-after-wrong-clock redlock reads+writes holds",
					"The scenario with the repeated token, but with holders")),
				trialOf(inFavor, "live crash-no-persistence single reads+writes breaks", "Tokens from INCR on one master, which restarts empty"),
				trialOf(control, "live crash-no-persistence redlock-one reads+writes holds", "The same, with this client's tokens"),
			},
		}},
		Antirez: []claim{{
			ID:      "A3",
			Section: tokens,
			Says:    "A store that can check tokens already puts all writes in one order. With such a store, you hardly need a strong lock.",
			Finding: "A run cannot test his argument, but it confirmed his conclusion. When the store refused each write that was based on an old " +
				"version, the data stayed correct without any lock.",
			Trials: []trial{
				trialOf(inFavor, "live oversell no-lock cas holds", "Four buyers, no lock, optimistic locking"),
				trialOf(control, "live oversell no-lock no-guard breaks", "Four buyers, no lock, no check"),
			},
		}, {
			ID:      "A4",
			Section: tokens,
			Says:    "A random token is enough: mark the resource with it, and write only if the mark is still yours.",
			Finding: "No update was lost when the resource checked the mark and made the write in one atomic step. However, a client whose lease " +
				"has expired can still replace the mark, and the resource then refuses the rightful holder. A repeated read can also " +
				"restore an old mark after the next holder's write, and so cause a lost update. The harness's faults do not try that.",
			Trials: []trial{
				trialOf(inFavor, "live cas-token redlock-published mark holds", "A paused holder, when the resource checks its mark"),
			},
		}},
	}, {
		Text:   "What if the resource cannot check anything, as with email?",
		Right:  "antirez",
		Answer: "Then a token does not help, as antirez says. But the lock gives no guarantee either: after a pause, the email went out twice.",
		Kleppmann: []claim{{
			ID:      "K1",
			Section: purpose,
			Says:    "First ask what a lock failure costs: some duplicate work (efficiency), or corrupt data (correctness).",
			Finding: "Only you know what a failure costs. Kleppmann counts a duplicate email as a small cost.",
		}},
		Antirez: []claim{{
			ID:      "A2",
			Section: tokens,
			Says: "Locks are for resources that cannot check a token, such as another company's API. With such a resource, nothing " +
				"can stop a second holder.",
			Finding: "A paused holder sent an email a second time. A token did not prevent that, because it protected only the record of the email.",
			Trials: []trial{
				trialOf(control, "live mail-twice redlock-watchdog no-guard breaks", "A paused sender, with a lock that renews itself"),
				trialOf(inFavor, "live mail-twice redlock-watchdog reads+writes breaks", "The same, with fencing on the record"),
				trialOf(control, "sim no-fault redlock-watchdog no-guard holds", "The same lock, without a fault or a check"),
			},
		}},
	}, {
		Text:  "Is a lock in ZooKeeper or etcd safer?",
		Right: "Kleppmann",
		Answer: "ZooKeeper survived a clock jump on all servers, which broke Redlock. But a paused holder broke ZooKeeper, etcd and " +
			"Redlock alike, unless the resource checked tokens on reads and writes.",
		Kleppmann: []claim{{
			ID:      "K12",
			Section: "Conclusion",
			Says:    "For correctness, use a consensus system such as ZooKeeper, and check its tokens on every access.",
			Finding: "With ZooKeeper and etcd, the data stayed correct when the resource checked tokens on reads and writes. Checking only writes lost " +
				"an update, as it did with Redlock. ZooKeeper also survived a clock jump on its servers, which the harness cannot try with etcd.",
			Trials: []trial{
				trialOf(inFavor, "live gc-pause zookeeper reads+writes holds", "ZooKeeper with tokens, when the holder is paused"),
				trialOf(inFavor, "live gc-pause etcd reads+writes holds", "etcd with tokens, when the holder is paused"),
				trialOf(inFavor, "live gc-pause-before-write-of-2 zookeeper reads+writes holds", "ZooKeeper, when the old holder writes first"),
				trialOf(control, "live gc-pause-before-write-of-2 zookeeper writes breaks", "The same; only writes are checked"),
				trialOf(inFavor, "live gc-pause-before-write-of-2 etcd reads+writes holds", "etcd, when the old holder writes first"),
				trialOf(control, "live gc-pause-before-write-of-2 etcd writes breaks", "The same; only writes are checked"),
				trialOf(inFavor, "live server-clock-jump zookeeper no-guard holds", "ZooKeeper alone, when all clocks jump"),
				trialOf(control, "live server-clock-jump redlock no-guard breaks", "Redlock alone, when all clocks jump"),
			},
		}},
		Antirez: []claim{{
			ID:      "A1",
			Section: delays,
			Says:    "A paused holder is a problem for every lock that expires, not just Redlock.",
			Finding: "The same pause broke ZooKeeper, etcd and Redlock alike. Kleppmann agrees, which is why he calls for tokens with any lock " +
				"service.",
			Trials: []trial{
				trialOf(inFavor, "live gc-pause zookeeper no-guard breaks", "ZooKeeper alone, when the holder is paused"),
				trialOf(inFavor, "live gc-pause etcd no-guard breaks", "etcd alone, when the holder is paused"),
				trialOf(control, "live gc-pause redlock no-guard breaks", "Redlock alone, when the holder is paused"),
			},
		}},
	}, {
		Text: "Is Redlock much faster because it needs no disk?",
		Kleppmann: []claim{{
			ID:       "K11",
			Section:  purpose,
			Says:     "If the lock only saves work, five masters are not worth their cost. Use one Redis.",
			Finding:  "A run can measure the speed and the availability of five masters, but only you know what these are worth.",
			measured: Results.compareOneAndFive,
		}},
		Antirez: []claim{{
			ID:       "A12",
			Section:  fsync,
			Says:     "With delayed restarts, Redlock needs no disk, so it grants far more locks per second than systems that write each one to disk.",
			measured: Results.judgeDisk,
		}},
	}}
}

// delayFinding is omitted for stored results whose client counted every vote.
const delayFinding = "This project's client gave that master no vote. It still broke after losses that it does not detect: " +
	"after FLUSHALL or a restore from a backup, and in a new process after all masters had restarted. "
