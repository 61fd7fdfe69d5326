//go:build unix && !race

package chaos_test

// This file defines the flags, starts and stops the real servers, and runs scripts on them.

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live/agent"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/suite/cmdline"
	"github.com/quorumlock/quorumlock/internal/await"
	"github.com/quorumlock/quorumlock/internal/nodes"
	"github.com/quorumlock/quorumlock/internal/probe"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

var (
	nodesFlag = flag.String("nodes", "",
		"kind of masters: auto, process, docker or embedded (default: process if available, otherwise embedded)")
	realScripts = flag.Int("scripts", 0, "number of random scripts to run on servers, in addition to the shrunk ones")
)

func TestMain(m *testing.M) {
	agent.RunClientIfChild() // the clients are child processes of this test binary
	logging.Disable()

	setRapidDefaults()
	flag.Parse()
	if underMakeProperties() { // name the masters before the first property
		if err := openServers(); err != nil {
			fmt.Println(errors.Join(err, closeServers()))
			os.Exit(2)
		}
	}

	status := m.Run()

	fmt.Print(retrySummary(serverRuns))
	if err := saveSummary(); err != nil {
		fmt.Println("cannot save the summary:", err)
		status = 1
	}
	if err := closeServers(); err != nil {
		fmt.Println("cannot stop the masters:", err)
		status = 1
	}
	os.Exit(status)
}

// setRapidDefaults sets rapid's flags, which the command line can still override.
func setRapidDefaults() {
	err := errors.Join(
		flag.Set("rapid.seed", "1"),
		flag.Set("rapid.checks", "2000"),
		flag.Set("rapid.shrinktime", "10m"), // otherwise a busy machine leaves needless steps in a script
		flag.Set("rapid.nofailfile", "true"),
	)
	if err != nil {
		panic(err)
	}
}

// underMakeProperties reports whether real servers also run random scripts. Under plain go test,
// they run only the shrunk counterexamples.
func underMakeProperties() bool { return *realScripts > 0 }

// checks and seed return the values of rapid's flags.
func checks() int  { return flag.Lookup("rapid.checks").Value.(flag.Getter).Get().(int) }
func seed() uint64 { return flag.Lookup("rapid.seed").Value.(flag.Getter).Get().(uint64) }

// reproduceCommand returns a command that generates the same scripts. SEED is one less than rapid's
// seed, because rapid treats 0 as a request for a random seed.
func reproduceCommand() string {
	command := fmt.Sprintf("make properties SEED=%d", seed()-1)
	if *nodesFlag != "" {
		command += " " + cmdline.Setting("NODES", *nodesFlag)
	}
	return command
}

// runOnServers runs a script on real servers. It fails the test if the run is unsafe or disagrees
// with the simulation, and skips the test if the machine is too busy even with the longest lease.
func runOnServers(t *testing.T, s script, lock string, guard chaos.Guard) run {
	t.Helper()
	return runAllOnServers(t, []script{s}, lock, guard)[0]
}

// serverRuns collects all runs on real servers for the summary.
var serverRuns []run

// runAllOnServers is like runOnServers, but runs several scripts concurrently. Inconclusive runs
// are reported and left out of the result.
func runAllOnServers(t *testing.T, scripts []script, lock string, guard chaos.Guard) []run {
	t.Helper()
	testenv.NoError(t, openServers())

	const maxConcurrent, casesPerProgressLine = 8, 6
	runs := make([]run, len(scripts))
	slots := make(chan struct{}, maxConcurrent)
	var ended atomic.Int32
	err := await.All(t.Context(), len(scripts), func(ctx context.Context, i int) (err error) {
		slots <- struct{}{}
		defer func() { <-slots }()

		c := &comparison{simulated: simulate(scripts[i], lock, guard), on: serversFor(scripts[i])}
		if runs[i], err = c.runWithRetries(ctx, c.liveRun()); err != nil {
			return err
		}
		if n := int(ended.Add(1)); n%casesPerProgressLine == 0 {
			fmt.Fprintf(os.Stderr, "   ... %d of %d cases done\n", n, len(scripts))
		}
		return nil
	})
	if f, failed := errors.AsType[*failure](err); failed {
		fail(t, f.violated, shrinkOnServers(t, f.run, f.violated))
	}
	testenv.NoError(t, err)

	serverRuns = append(serverRuns, runs...)
	return requireConclusiveRuns(t, runs)
}

// requireConclusiveRuns returns the runs that no stall has spoiled, and skips the test if there are
// none. It fails the test if a run stopped early for any other reason.
func requireConclusiveRuns(t *testing.T, runs []run) []run {
	t.Helper()
	for _, r := range runs {
		if r.stalled() {
			fmt.Println("   INCONCLUSIVE: one run does not count:", r.Err)
		} else if r.Err != nil {
			fail(t, r.violation(), r)
		}
	}

	runs = slices.DeleteFunc(runs, run.stalled)
	if len(runs) == 0 {
		fmt.Println("   NOT TESTED: the rest of this property. Rerun it on a quieter machine:", reproduceCommand())
		testenv.Missing(t, "the machine is too busy for a conclusive run of a property")
	}
	return runs
}

// serverKindsOf names the kinds of servers that the runs used. There are two if the chosen kind does not
// support clock jumps.
func serverKindsOf(runs ...run) string {
	var kinds []string
	for _, r := range runs {
		if !slices.Contains(kinds, r.where) {
			kinds = append(kinds, r.where)
		}
	}
	return strings.Join(kinds, " and ")
}

// samples caches the results of runSampleOnServers, which two properties share.
var samples = map[chaos.Guard][]run{}

// runSampleOnServers runs a sample of the scripts of TestExclusionHoldsWithFencing on real servers.
func runSampleOnServers(t *testing.T, guard chaos.Guard) []run {
	t.Helper()
	if samples[guard] == nil {
		samples[guard] = runAllOnServers(t, sample(), fiveMasters, guard)
	}
	return samples[guard]
}

// sample generates the scripts for real servers. A small random sample might be entirely harmless,
// so half of the scripts are selected because they need fencing.
func sample() (picked []script) {
	generator := longScripts(fiveMasters)
	half := (*realScripts + 1) / 2
	needingFencing, harmless := 0, 0

	for i := 0; i < checks() && len(picked) < 2*half; i++ {
		s := generator.Example(int(seed())*checks() + i) // each seed has its own range of examples
		switch needs := needsFencing(s, fiveMasters); {
		case needs && needingFencing < half:
			needingFencing++
			picked = append(picked, s)
		case !needs && harmless < half:
			harmless++
			picked = append(picked, s)
		}
	}
	return picked
}

// servers is a pool of masters of one kind.
type servers struct {
	*nodes.Masters
	about string // the name that reports use, such as "miniredis"
}

var (
	chosen    *servers // the kind that -nodes selects
	withClock *servers // chosen, or a fallback if chosen does not support clock jumps
)

// serversFor returns servers that support all of the script's faults.
func serversFor(s script) *servers {
	if s.movesClocks() {
		return withClock
	}
	return chosen
}

// openServers selects the masters the same way as make chaos, and prints its choice.
var openServers = sync.OnceValue(func() (err error) {
	candidates := nodes.PreferProcesses()
	if *nodesFlag == "" { // go test must not download an image
		candidates = []masters.Kind{masters.Process, embedded.Kind}
	}
	go closeAtInterrupt()
	if chosen, err = open(*nodesFlag, candidates); err != nil {
		return err
	}
	withClock, err = fallBackUntilClockJumps(chosen)
	return err
})

// fallBackUntilClockJumps returns s if it supports clock jumps. Otherwise it opens the next kinds of
// master until one does, or none is left.
func fallBackUntilClockJumps(s *servers) (*servers, error) {
	for len(s.Next) > 0 {
		unsupported := probe.Clock(context.Background(), s.Pool)
		if unsupported == nil {
			break
		}
		fmt.Fprintln(os.Stderr, "WARNING: the clock jump cases need a different kind of master:", unsupported)
		next := s.Next
		if unsupported.OfMachine { // containers need the same compiler as processes
			next = []masters.Kind{embedded.Kind}
		}
		var err error
		if s, err = open("auto", next); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// opened tracks the masters that closeServers must stop.
var opened struct {
	sync.Mutex
	all []*nodes.Masters
}

// open returns masters of the wanted kind, or else of the first candidate that is available.
func open(want string, candidates []masters.Kind) (*servers, error) {
	opened.Lock()
	defer opened.Unlock()
	const agreed = true // nothing is written to existing masters
	m, err := nodes.Open(context.Background(), os.Stderr, want, candidates, agreed, nil)
	if err != nil {
		return nil, err
	}
	opened.all = append(opened.all, m)
	if m.IsExisting() {
		return nil, errors.New("the properties kill masters, so they cannot use yours: choose NODES=process, docker or embedded")
	}

	about, err := m.Kind.Available(context.Background())
	if m.Kind == embedded.Kind {
		about = "miniredis"
	}
	return &servers{Masters: m, about: about}, err
}

// closeServers stops all masters that open has returned.
func closeServers() error {
	opened.Lock()
	defer opened.Unlock()
	return await.Each(opened.all, (*nodes.Masters).Close)
}

// closeAtInterrupt stops the masters on a signal, so that no container outlives the tests.
func closeAtInterrupt() {
	interrupted := make(chan os.Signal, 1)
	signal.Notify(interrupted, os.Interrupt, syscall.SIGTERM)
	<-interrupted
	fmt.Fprintln(os.Stderr, "interrupted: stopping the masters")
	if err := closeServers(); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	os.Exit(130) // the shell's status for SIGINT
}
