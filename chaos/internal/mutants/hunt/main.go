// Command hunt runs the redlock client through random schedules in the simulator and checks the
// lock's properties. At the first violation it stops and prints one tab-separated line: the
// property, the number of schedules run, the search, the seed, the plan and a description. The exit
// status is 0 if nothing was found, 1 for a violation and 2 for a usage error. To see what happened
// in a single schedule, run
//
//	hunt -search NAME -seed SEED -schedules 1 -story
//
// The properties are:
//   - exclusion: No two clients are told that they hold the lock at the same time, unless they hold
//     different slots or are readers with the same token. A quorum keeps the keys of a valid lock.
//   - validity: No client is told that it holds the lock for longer, by its own clock, than a
//     quorum granted minus the drift allowance. Nor is a lock reported valid past its automatic
//     extension limit, after a majority replied that the key is gone, or once reported invalid.
//   - endurance: An automatically extended lock lasts as long as its holder works, provided that a
//     majority of masters responds and holds the key.
//   - tokens: Any two grants have different fencing tokens, and if one grant ended before the
//     other's attempt began, its token is smaller. Each slot has its own tokens, and readers may
//     share one. Every token was counted by a quorum, and counters never decrease.
//   - damage: The guarded resource loses no updates and accepts no stale writes.
//   - refusals: The resource refuses only holders that have been superseded.
//   - progress: No client waits forever, or for long while the lock is free. A crash delays others
//     by at most the TTL, and slow masters delay no one once a quorum has granted the lock. Every
//     race has a winner, and a wait stops when its caller asks.
//   - fairness: No waiter is overtaken by a later client, except during that client's turn.
//   - economy: A waiter queries the masters only when the holder or its lease has changed.
//   - tidiness: No key outlives its release or the failed attempt that set it, and no ticket
//     outlives its wait.
//
// In addition, audit.go checks individual requests against the steps on which these properties
// rest.
//
// The properties that a search requires depend on its faults. For example, masters that lose their
// keys inevitably break exclusion.
package main

import (
	"flag"
	"fmt"
	"os"
	"path"
	"runtime/debug"
	"slices"

	"github.com/quorumlock/quorumlock/chaos/internal/sim"
	"github.com/quorumlock/quorumlock/internal/testing/active"
)

func main() {
	os.Exit(run())
}

// run runs the selected searches and returns the exit status: 0 if they find no violation, 1 at the
// first violation, and 2 for a usage error.
func run() int {
	schedules := flag.Int("schedules", 1000,
		"number of schedules to run per search; searches with waiters are slower and run a quarter as many")
	first := flag.Uint64("seed", 0, "seed of the first schedule")
	only := flag.String("search", "", "run only this search, or those matching a pattern such as slots-*")
	property := flag.String("property", "", "report only violations of this property")
	flag.StringVar(&active.Mutant, "mutant", "", "enable this mutant, if the build contains it")
	verbose := flag.Bool("story", false, "print every event and reply")
	flag.Parse()

	all := searches()
	if *only != "" {
		all = slices.DeleteFunc(all, func(s search) bool {
			matches, _ := path.Match(*only, s.name) // a bad pattern matches nothing
			return !matches
		})
	}
	if len(all) == 0 {
		fmt.Fprintf(os.Stderr, "hunt: unknown search %q: see searches.go and waiter_searches.go for the names\n", *only)
		return 2
	}
	if *property != "" && !slices.Contains(properties, *property) {
		fmt.Fprintf(os.Stderr, "hunt: unknown property %q: expected one of %v\n", *property, properties)
		return 2
	}
	debug.SetGCPercent(400) // a schedule's allocations are short-lived
	var runner sim.Runner
	defer runner.Close()
	played := 0
	for seed := *first; seed-*first < uint64(*schedules); seed++ {
		for _, s := range all {
			// Searches with waiters are slower, so they run only the first quarter of the seeds.
			if s.hasWaiters() && 4*(seed-*first) >= uint64(*schedules) {
				continue
			}
			r := trial{search: &s, only: *property, verbose: *verbose}
			plan := s.plan(seed)
			o := runner.Run(r.scheme(), plan, r.note)
			r.checkHistory(o)
			played++
			if r.found == nil {
				continue
			}
			fmt.Printf("%s\t%d\t%s\t%d\t%v\t%s\n", r.found.property, played, s.name, seed, plan, r.found.what)
			return 1
		}
	}
	return 0
}
