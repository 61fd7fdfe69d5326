package sim

import (
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
)

// Expected returns the expected result of a search, or [chaos.Unknown] if the table lacks the
// combination or marks it as not searched. An unexpected break indicates a bug in the lock or in
// the reasoning behind the table. A missing break indicates a bug in the harness, or a search that
// was too short.
func Expected(scheme, fault string, guard chaos.Guard) chaos.Outcome {
	switch letter(scheme, fault, guard) {
	case 'B':
		return chaos.Breaks
	case '.':
		return chaos.Holds
	}
	return chaos.Unknown
}

// letter returns the table entry for a scheme, fault and guard, or 0 if there is none.
func letter(scheme, fault string, guard chaos.Guard) byte {
	lines := strings.Split(strings.TrimSpace(expected), "\n")
	column := slices.Index(strings.Fields(lines[0]), scheme) // column 0 names the fault
	position := slices.Index(chaos.Guards(), guard)
	if column <= 0 || position < 0 {
		return 0
	}
	for _, line := range lines[1:] {
		if cells := strings.Fields(line); cells[0] == fault {
			return cells[column][position]
		}
	}
	return 0
}

// expected is the table of expected results. Each cell contains one letter per guard (no-guard,
// writes, reads+writes, cas): "B" for breaks, "." for holds and "-" for not searched.
//
// Token-checking guards help only the schemes that issue tokens, single and redlock, and they help
// single only as long as its master keeps the counter. The cas guard does not rely on the lock, so
// it breaks only when no client can acquire the lock anymore. Some cells need explanation:
//   - setnx never expires, so a paused holder cannot lose its lease. However, the key remains
//     forever if the holder dies, if a client times out on a request that the master executes, or
//     if the master loses the release.
//   - late-write breaks every lock. The client times out and releases the lock while its write is
//     still in flight.
//   - A watchdog extends too late if it is paused or its clock runs three times too slowly. A
//     single-watchdog holder also keeps working when an extension is lost or the master hangs,
//     whereas a redlock-watchdog holder stops when its context is done.
//   - client-drift: the drift allowance covers clocks that run 1% slow. Without an allowance or a
//     watchdog, the lease expires before the holder has written or released.
//   - client-clock-back matches client-pause, because its pause is enough.
//   - redlock-naive measures its lease from the last reply, so a slow or unresponsive master makes
//     it rely on expired keys.
//   - redlock-naive contacts the masters sequentially and waits out each timeout. If every client
//     is partitioned from two masters, as under lost-packets, two clients can block each other
//     forever. Unlike the other locks, it therefore meets the master faults without a partition.
//   - redlock-published has no token for a guard to check. Without a guard, it matches redlock
//     except under master-amnesia and eviction, after which redlock gives the master no vote for
//     one TTL.
//   - redlock-one matches redlock except under master-amnesia. A client that first connects after
//     the restart has no other master to compare with, and takes the server for a new one.
//   - redlock breaks without a guard if a lease expires while its holder is paused, or if a master
//     shared by two majorities loses its data and shows no sign of that. With the reads+writes
//     guard it always holds, except under bare-token.
//   - Under lost-memory-and-clock, a token can repeat or be too small. The reads+writes guard then
//     refuses one of the holders, which is safe; see [chaos.Scheme.MayRepeatTokens]. Under
//     bare-token, the guard cannot tell the two holders of a token apart.
//   - redlock-rejoin holds even without a guard when a master restarts with data loss, because that
//     master's vote does not count until the leases it lost have expired. A promoted replica has a
//     long uptime and counts immediately, so a failover does break it.
//   - Under lost-memory-and-clock and bare-token, only the clock jump makes redlock-rejoin admit a
//     second client. However, the master has also lost its counter, so tokens go backward.
//   - majority-semaphore breaks even without a fault, and provides nothing for a guard to check.
//   - redlock-slots and redlock-shared are searched without a guard to check their holders, and
//     with package fence's guard to check their tokens.
//   - redlock-shared: if a master loses data, a reader can get a smaller token than an earlier
//     writer. The guard then refuses the reader, and no update is lost.
//   - redlock-six and redlock-four-of-five hold under every single-master fault.
//   - redlock-drift is redlock with a shorter validity period, for the slow-clock scenarios.
//   - single-failover differs from single only during a failover.
const expected = `
fault                  no-lock  local-mutex  setnx  setnx-expire  blind-del  get-then-del  single  single-watchdog  redlock-naive  redlock-published  redlock-one  redlock  redlock-watchdog  redlock-rejoin  single-failover  majority-semaphore  redlock-slots  redlock-shared  redlock-drift  redlock-six  redlock-four-of-five
no-fault               BBB.     BBB.         ....   ....          ....       ....          ....    ....             ....           ....               ....         ....     ....              ....            ----             B---                .-.-           .-.-            ----           .-.-         .-.-
client-pause           BBB.     BBB.         ....   BBB.          BBB.       BBB.          BB..    BB..             BBB.           BBB.               BB..         BB..     BB..              BB..            ----             ----                B-.-           B-.-            ----           BB..         BB..
client-crash           BBB.     BBB.         BBBB   BBBB          ....       ....          ....    ....             ....           ....               ....         ....     ....              ....            ----             ----                .-.-           .-.-            ----           .-.-         .-.-
client-clock-back      BBB.     BBB.         ....   BBB.          BBB.       BBB.          BB..    BB..             BBB.           BBB.               BB..         BB..     BB..              BB..            ----             ----                B-.-           B-.-            ----           B-.-         B-.-
client-slow-clock      BBB.     BBB.         ....   BBB.          BBB.       BBB.          BB..    BB..             BBB.           BBB.               BB..         BB..     BB..              BB..            ----             ----                B-.-           B-.-            ----           B-.-         B-.-
client-drift           BBB.     BBB.         ....   BBB.          BBB.       BBB.          BB..    ....             BBB.           ....               ....         ....     ....              ....            ----             ----                .-.-           .-.-            ----           .-.-         .-.-
late-write             BBB.     BBB.         BBB.   BBB.          BBB.       BBB.          BB..    BB..             BBB.           BBB.               BB..         BB..     BB..              BB..            ----             ----                B-.-           B-.-            ----           B-.-         B-.-
late-packets           BBB.     BBB.         BBBB   BBBB          BBB.       BBB.          BB..    BB..             BBB.           ....               ....         ....     ....              ....            ----             ----                .-.-           .-.-            ----           .-.-         .-.-
lost-packets           BBB.     BBB.         BBBB   BBBB          ....       ....          ....    BB..             BBBB           ....               ....         ....     ....              ....            ----             ----                .-.-           .-.-            ----           .-.-         .-.-
master-hang            BBB.     BBB.         BBBB   BBBB          BBB.       BBB.          ....    BB..             BBB.           ....               ....         ....     ....              ....            ----             ----                .-.-           .-.-            ----           .-.-         .-.-
master-restart         BBB.     BBB.         BBBB   BBBB          ....       ....          ....    ....             ....           ....               ....         ....     ....              ....            ----             ----                .-.-           .-.-            ----           .-.-         .-.-
master-amnesia         BBB.     BBB.         BBB.   BBB.          BBB.       BBB.          BBB.    BBB.             BBB.           BBB.               BB..         ....     ....              ....            ----             ----                .-.-           .-.-            ----           .-.-         .-.-
master-disk-loss       BBB.     BBB.         BBB.   BBB.          BBB.       BBB.          BBB.    BBB.             BBB.           BBB.               BB..         BB..     BB..              ....            ----             ----                B-.-           B-B-            ----           .-.-         .-.-
master-power-loss      BBB.     BBB.         BBBB   BBBB          BBB.       BBB.          BBB.    BBB.             BBB.           BBB.               BB..         BB..     BB..              ....            ----             ----                B-.-           B-B-            ----           .-.-         .-.-
failover               BBB.     BBB.         BBBB   BBBB          BBB.       BBB.          BBB.    BBB.             BBB.           BBB.               BB..         BB..     BB..              BB..            BBB.             ----                B-.-           B-B-            ----           .-.-         .-.-
master-clock-forward   BBB.     BBB.         ....   BBB.          BBB.       BBB.          BB..    BB..             BBB.           BBB.               BB..         BB..     BB..              BB..            ----             ----                B-.-           B-.-            ----           .-.-         .-.-
master-clock-back      BBB.     BBB.         ....   ....          ....       ....          ....    ....             ....           ....               ....         ....     ....              ....            ----             ----                .-.-           .-.-            ----           .-.-         .-.-
lost-memory-and-clock  BBB.     BBB.         BBBB   BBBB          BBB.       BBB.          BBB.    BBB.             BBB.           BBB.               BB..         BB..     BB..              BB..            ----             ----                B-.-           B-B-            ----           .-.-         .-.-
bare-token             BBB.     BBB.         BBBB   BBBB          BBB.       BBB.          BBB.    BBB.             BBB.           BBB.               BBB.         BBB.     BBB.              BBB.            ----             ----                B-B-           B-B-            ----           .-.-         .-.-
eviction               BBB.     BBB.         ....   BBB.          BBB.       BBB.          BB..    BB..             BBB.           BBB.               ....         ....     ....              ....            ----             ----                .-.-           .-B-            ----           .-.-         .-.-
`
