// Command hunt plays random schedules of package redlock's client in the simulator and holds what happens against the
// properties that the lock is to have. It stops at the first violation and prints one line: the property, how many
// schedules it took, the search, the seed, the plan, and what was seen, separated by tabs. Exit status: 0 nothing was
// found; 1 something was; 2 it was called wrongly. What happened in one schedule is told by
//
//	hunt -search NAME -seed SEED -schedules 1 -story
//
// The properties:
//
//	exclusion   no two clients are told at one time that they hold the lock, unless they have different slots, or are
//	            readers with one token; a quorum keeps the keys of a valid lock
//	validity    no client is told so for longer, by its own clock, than a quorum of masters has granted, less the
//	            drift; nor beyond the limit of automatic extension; nor once a majority has answered that it has
//	            not the key; nor again once it was told the contrary
//	endurance   a lock that is extended automatically lasts as long as its holder works, while a majority of masters
//	            answers, and it is one that has the key
//	tokens      the fencing tokens of any two grants differ, and if one grant ended before the attempt that led to
//	            the other began, its token is smaller; each slot has its own, and readers may share one; a quorum has
//	            counted each token, and no counter falls
//	damage      the guarded resource loses no update and accepts no stale write
//	refusals    it refuses nobody but those who were superseded
//	progress    no client waits forever, nor for long while the lock is free; after a crash, no longer than the TTL; nor
//	            for slow masters once a quorum has granted; a race has a winner; a wait ends when its caller says so
//	fairness    no waiter is passed by a later client, apart from that client's turn
//	economy     a waiter asks the masters only when the holder or its lease has changed
//	tidiness    no key outlives its release, or the failure of the attempt that set it; no ticket outlives its wait
//
// audit.go also holds single requests against the steps that these properties rest on.
//
// Which of them a search requires depends on its faults: masters that forget their keys break exclusion, as they must.
package main

import (
	"flag"
	"fmt"
	"os"
	"path"
	"runtime/debug"
	"slices"

	"github.com/quorumlock/quorumlock/chaos/mutants/active"
	"github.com/quorumlock/quorumlock/chaos/sim"
)

func main() {
	os.Exit(run())
}

func run() int {
	schedules := flag.Int("schedules", 1000, "how many schedules to play of each search; a quarter of that with waiters, whose schedules are longer")
	first := flag.Uint64("seed", 0, "the seed of the first")
	only := flag.String("search", "", "only this search, or those that match a pattern such as slots-*")
	property := flag.String("property", "", "only violations of this property")
	flag.StringVar(&active.Mutant, "mutant", "", "switch this mutant on, in a build that has it")
	tell := flag.Bool("story", false, "tell what happened, step by step")
	flag.Parse()

	all := searches()
	if *only != "" {
		all = slices.DeleteFunc(all, func(s search) bool {
			matches, _ := path.Match(*only, s.name) // a bad pattern matches nothing
			return !matches
		})
	}
	if len(all) == 0 {
		fmt.Fprintf(os.Stderr, "hunt: no search %q: searches.go and waiter_searches.go have their names\n", *only)
		return 2
	}
	if *property != "" && !slices.Contains(properties, *property) {
		fmt.Fprintf(os.Stderr, "hunt: no property %q: there are %v\n", *property, properties)
		return 2
	}
	debug.SetGCPercent(400) // what a schedule allocates is soon garbage
	var runner sim.Runner
	defer runner.Close()
	played := 0
	for seed := *first; seed-*first < uint64(*schedules); seed++ {
		for _, s := range all {
			if s.hasWaiters() && 4*(seed-*first) >= uint64(*schedules) {
				continue
			}
			r := trial{search: &s, only: *property, tells: *tell}
			plan := s.plan(seed)
			o := runner.Run(r.scheme(), plan, r.note)
			r.judge(o)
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
