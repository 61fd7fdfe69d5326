//go:build unix && !race

package chaos_test

// The real servers of properties_test.go, and the flags of the properties.

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/chaos/live/agent"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/chaos/suite/cmdline"
	"github.com/quorumlock/quorumlock/internal/await"
	"github.com/quorumlock/quorumlock/internal/nodes"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/internal/trial"
)

var (
	nodesFlag   = flag.String("nodes", "", "the masters: auto, process, docker or embedded (default processes, or else embedded ones)")
	realScripts = flag.Int("scripts", 0, "how many random scripts the servers must play, beside the three shrunk ones")
)

func TestMain(m *testing.M) {
	agent.RunClientIfChild()
	logging.Disable()
	flag.Set("rapid.seed", "1")
	flag.Set("rapid.checks", "2000")
	flag.Set("rapid.shrinktime", "10m") // otherwise a busy machine would leave needless steps in a script
	flag.Set("rapid.nofailfile", "true")
	flag.Parse()
	if underMakeProperties() { // it first says which masters it has
		if err := openServers(); err != nil {
			fmt.Println(errors.Join(err, closeServers()))
			os.Exit(2)
		}
	}
	status := m.Run()
	if err := closeServers(); err != nil {
		fmt.Println("stop the masters:", err)
		status = 1
	}
	os.Exit(status)
}

// underMakeProperties is false in go test, whose servers play only the three shrunk scripts.
func underMakeProperties() bool { return *realScripts > 0 }

func checks() int  { return flag.Lookup("rapid.checks").Value.(flag.Getter).Get().(int) }
func seed() uint64 { return flag.Lookup("rapid.seed").Value.(flag.Getter).Get().(uint64) }

// repeatCommand returns the command that draws the same scripts. SEED starts at 0, which rapid would take for a random seed.
func repeatCommand() string {
	command := fmt.Sprintf("make properties SEED=%d", seed()-1)
	if *nodesFlag != "" {
		command += " " + cmdline.Setting("NODES", *nodesFlag)
	}
	return command
}

// playOnServers plays a script. The test fails if the run shows nothing.
func playOnServers(t *testing.T, s script, lock string, guard chaos.Guard) run {
	t.Helper()
	r, err := serversFor(t, s).play(s, lock, guard)
	testenv.NoError(t, err)
	if r.Err != nil {
		fail(t, "the run is inconclusive", r)
	}
	return r
}

// samples has the runs of playSampleOnServers, because two properties judge them.
var samples = map[chaos.Guard][]run{}

// playSampleOnServers plays scripts of property 2, several at a time. It leaves out the runs that a busy machine has spoiled,
// and fails if too few remain.
func playSampleOnServers(t *testing.T, guard chaos.Guard) []run {
	t.Helper()
	if samples[guard] != nil {
		return samples[guard]
	}
	scripts := sample()
	runs, turns := make([]run, len(scripts)), make(chan struct{}, 8)
	var ended atomic.Int32
	testenv.NoError(t, openServers())
	testenv.NoError(t, await.All(t.Context(), len(scripts), func(_ context.Context, i int) (err error) {
		turns <- struct{}{}
		defer func() { <-turns }()
		runs[i], err = serversFor(t, scripts[i]).play(scripts[i], fiveMasters, guard)
		if n := int(ended.Add(1)); n%6 == 0 {
			fmt.Fprintf(os.Stderr, "   ... the servers have played %d of %d scripts with the guard %s\n", n, len(scripts), guard)
		}
		return err
	}))

	for _, r := range runs {
		if r.wasSpoiled() {
			fmt.Println("   A run is inconclusive, and does not count:", r.Err)
		}
	}
	conclusive := slices.DeleteFunc(runs, run.wasSpoiled)
	if len(conclusive) < *realScripts {
		t.Fatalf("only %d runs are conclusive, and %d must be.\nTo repeat this: %s", len(conclusive), *realScripts, repeatCommand())
	}
	samples[guard] = conclusive
	return conclusive
}

// sample returns scripts that rapid draws, with a fifth to spare for a busy machine. So few scripts
// could all be harmless by chance, so it picks as many that need fencing as others.
func sample() (picked []script) {
	generator, half := longScripts(fiveMasters), (*realScripts+*realScripts/5+1)/2
	count := map[bool]int{}
	for i := 0; i < checks() && len(picked) < 2*half; i++ {
		s := generator.Example(int(seed())*checks() + i)
		if needs := needsFencing(s, fiveMasters); count[needs] < half {
			count[needs]++
			picked = append(picked, s)
		}
	}
	return picked
}

// servers are masters of one kind.
type servers struct {
	*nodes.Masters
	about string
}

// play returns an error only if the harness itself has failed, or these masters cannot have a fault.
func (on *servers) play(s script, lock string, guard chaos.Guard) (run, error) {
	r := run{script: s, lock: lock, guard: guard, where: on.about}
	expected, scenario := r.inSimulation(), s.scenario()
	// If the outcome is another one and the machine has stalled, the harness plays again with a longer lease.
	scenario.Expect = map[string]chaos.Expectation{lock: {guard: expected.Verdict.Outcome}}
	var broken *live.Result
	// No stall excuses a failure of fencing, so such a play counts even if it has not reached its end.
	noteFailure := func(play live.Result) {
		if guard == fencing && play.Verdict.Corruptions+play.Verdict.TokenFaults > 0 {
			broken = &play
		}
	}
	result, plays, err := live.PlayUntilReached(context.Background(),
		live.Run{Pool: on.Pool, Scenario: scenario, Scheme: schemeOf(lock), Guard: guard},
		func(missed live.Result) {
			noteFailure(missed)
			fmt.Fprintln(os.Stderr, "   ... playing a script again, with twice the lease:", missed.Err)
		})
	if errors.Is(result.Err, masters.ErrUnsupported) {
		return r, fmt.Errorf("%s cannot play a script: %w", on.about, result.Err)
	}
	if noteFailure(result); broken != nil {
		result = *broken
		result.Verdict.Outcome, result.Err = chaos.Breaks, nil
	}
	r.History, r.Verdict, r.Err = result.History, result.Verdict, result.Err

	// A stall can also change a detail of the verdict, which the harness does not compare.
	doublings := plays - 1
	stalled := result.Stall > schemes.MasterTimeout(scenario.TTL<<doublings, doublings)/4
	if stalled && r.Verdict.Outcome == expected.Verdict.Outcome && r.verdict() != expected.verdict() {
		r.Err = live.ErrBusy
	}
	return r, err
}

var (
	chosen    *servers
	withClock *servers // the same, unless the clocks of those cannot jump on this machine
)

func serversFor(t *testing.T, s script) *servers {
	t.Helper()
	testenv.NoError(t, openServers())
	if s.has(jump) {
		return withClock
	}
	return chosen
}

// openServers chooses the masters as make chaos does, and says which they are.
var openServers = sync.OnceValue(func() (err error) {
	candidates := nodes.PreferProcesses()
	if *nodesFlag == "" { // go test downloads no image
		candidates = []masters.Kind{masters.Process, embedded.Kind}
	}
	go closeAtInterrupt()
	if chosen, err = open(*nodesFlag, candidates); err != nil {
		return err
	}
	for withClock = chosen; len(withClock.Next) > 0; {
		lack := trial.Clock(context.Background(), withClock.Pool)
		if lack == nil {
			break
		}
		fmt.Fprintln(os.Stderr, "WARNING: the scripts with a clock jump need other masters:", lack)
		next := withClock.Next
		if lack.OfMachine { // containers need the same compiler as processes
			next = []masters.Kind{embedded.Kind}
		}
		if withClock, err = open("auto", next); err != nil {
			return err
		}
	}
	return nil
})

var opened struct {
	sync.Mutex
	all []*nodes.Masters
}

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
	return &servers{m, about}, err
}

func closeServers() error {
	opened.Lock()
	defer opened.Unlock()
	return await.Each(opened.all, (*nodes.Masters).Close)
}

// closeAtInterrupt keeps containers from outliving the tests.
func closeAtInterrupt() {
	interrupted := make(chan os.Signal, 1)
	signal.Notify(interrupted, os.Interrupt, syscall.SIGTERM)
	<-interrupted
	fmt.Fprintln(os.Stderr, "interrupted: stopping the masters")
	if err := closeServers(); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	os.Exit(130)
}
