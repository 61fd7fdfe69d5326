//go:build unix

package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
	"github.com/quorumlock/quorumlock/chaos/internal/kinds"
	"github.com/quorumlock/quorumlock/chaos/internal/nodes"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
	"github.com/quorumlock/quorumlock/chaos/internal/soak"
	"github.com/quorumlock/quorumlock/chaos/internal/suite"
	"github.com/quorumlock/quorumlock/chaos/internal/suite/progress"
	"github.com/quorumlock/quorumlock/internal/servers/masters/probe"
)

// soakFlags holds the flags of chaos soak.
type soakFlags struct {
	minutes                   float64
	nodes, scheme, guard, out string
	clients                   int
	seed                      uint64 // 0 picks a random seed
	keep, keepClocks, yes     bool
	in                        io.Reader // source of the user's answer to a prompt
}

// Timing parameters common to all soaks.
const (
	soakLease     = 500 * time.Millisecond
	soakPhase     = 20 * time.Second
	soakWarmUp    = time.Minute // capped at a quarter of the soak's length
	minSoakLength = 6 * time.Second
)

func soakCommand() *cobra.Command {
	var s soakFlags
	cmd := &cobra.Command{
		Use:   "soak",
		Short: "Run many clients on real masters for minutes or hours, with random faults",
		Long: `Run many clients on real masters for minutes or hours, with random faults.

Each client is a process that repeatedly acquires the lock, reads a counter, writes back the value
plus one, and releases the lock. Meanwhile the harness injects faults into the clients, the masters
and the network. Every 20 s it clears all faults and checks that a client can acquire the lock
again.

The counts are printed every minute. Ctrl-C stops the soak early and prints a verdict. If data was
corrupted, the events and the masters' logs are kept in a folder under OUT/soak.

The guard "writes" has a gap that a soak rarely hits. With that guard and a lock that has tokens,
both correct and corrupted data therefore count as expected.

Exit status:
  0  the result is as expected
  1  the lock broke unexpectedly, an expected failure did not occur, or the harness leaked resources
  2  inconclusive: no client outlived its lease, or a write is still in flight
  3  the harness failed or was given invalid arguments`,
		Example: `  chaos soak --minutes 15
  chaos soak --minutes 1 --guard no-guard
  chaos soak --scheme redlock/3
  chaos soak --minutes 480 --nodes process --clients 16 --seed 7 --keep
  chaos soak --nodes redis://a,redis://b,redis://c,redis://d,redis://e --yes --keep-client-clocks`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			s.in = cmd.InOrStdin()
			return s.run(cmd.Context(), cmd.OutOrStdout())
		},
	}
	f := cmd.Flags()
	f.Float64Var(&s.minutes, "minutes", 15, "how long the soak runs")
	f.StringVar(&s.nodes, "nodes", "auto", nodesHelp)
	f.StringVar(&s.scheme, "scheme", "redlock", "the lock (see chaos list); redlock/7 is redlock on seven masters")
	f.StringVar(&s.guard, "guard", string(chaos.GuardReadsWrites),
		"what the resource checks: no-guard, writes, reads+writes, cas, mark")
	f.IntVar(&s.clients, "clients", 8, "number of client processes")
	f.Uint64Var(&s.seed, "seed", 0, "the seed for the faults; 0 for a random one")
	f.StringVar(&s.out, "out", "out", "create the soak subfolder in this folder")
	f.BoolVar(&s.keep, "keep", false, "keep the events even if no data is corrupted")
	f.BoolVar(&s.keepClocks, "keep-client-clocks", false,
		"do not step any clock, so that another program can also inject faults")
	f.BoolVar(&s.yes, "yes", false, yesHelp)
	return cmd
}

// check validates the flags and returns the soak's configuration, leaving Pool and Folder unset.
func (s soakFlags) check() (soak.Config, error) {
	scheme, err1 := schemes.ByName(s.scheme)
	guard, err2 := chaos.GuardByName(s.guard)
	length := time.Duration(s.minutes * float64(time.Minute))
	switch err := errors.Join(err1, err2); {
	case err != nil:
		return soak.Config{}, err
	case scheme.Masters == 1 && !scheme.Waits:
		return soak.Config{}, fmt.Errorf("a soak needs this project's client or a lock on several masters, but %s uses only one master", scheme.Name)
	case soakObstacle(scheme, guard) != "":
		return soak.Config{}, fmt.Errorf("a soak cannot test %s with %s, because %s: use chaos search",
			scheme.Name, guard.Label(), soakObstacle(scheme, guard))
	case s.clients < 2:
		return soak.Config{}, fmt.Errorf("--clients must be at least 2, not %d", s.clients)
	case length < minSoakLength:
		return soak.Config{}, fmt.Errorf("a soak of %v is too short: the minimum is %v", length, minSoakLength)
	}
	return soak.Config{
		Scheme:           scheme,
		Guard:            guard,
		Clients:          s.clients,
		Seed:             s.seed,
		Length:           length,
		TTL:              soakLease,
		Phase:            soakPhase,
		WarmUp:           min(soakWarmUp, length/4),
		KeepClientClocks: s.keepClocks,
	}, nil
}

// soakObstacle returns the reason why a soak would report a failure even without a fault, or "".
func soakObstacle(scheme chaos.Scheme, guard chaos.Guard) string {
	switch lock := scheme.Base(); {
	case lock == "redlock-shared" && guard == chaos.GuardReadsWrites:
		return "it expects a new token for each read, but readers share one"
	case lock == "redlock-slots" && guard == chaos.GuardWrites:
		return "the holders of all slots would write the same value"
	case lock == "majority-semaphore":
		return "that lock's holders write nothing"
	}
	return ""
}

// run implements chaos soak. The recorded events are deleted after a completed soak, unless it
// found a violation or the user asked to keep them.
func (s soakFlags) run(ctx context.Context, w io.Writer) (err error) {
	if s.seed == 0 {
		s.seed = rand.Uint64N(1 << 32)
	}
	config, err := s.check()
	if err != nil {
		return err
	}
	pool, err := nodes.Open(ctx, w, s.nodes, kinds.All(), s.yes, s.in)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, pool.Close()) }()
	config.Pool = pool.Pool
	if nodes.IsAuto(s.nodes) {
		if lack := probe.Clock(ctx, pool.Pool); lack != nil {
			fmt.Fprintf(w, "WARNING: this soak skips clock jumps on the masters: %s\n%s\n", lack.Cause, lack.Advice)
		}
	}
	if config.Scheme, err = suite.OnGiven(config.Scheme, pool.Given()); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(s.out, "soak"), 0o755); err != nil {
		return fmt.Errorf("create the events folder: %w", err)
	}
	if config.Folder, err = os.MkdirTemp(filepath.Join(s.out, "soak"), fmt.Sprintf("%d-", s.seed)); err != nil {
		return fmt.Errorf("create the events folder: %w", err)
	}
	fmt.Fprintf(w, "soak: lock %s, %s, %d clients, lease %v, seed %d, for %v\n",
		config.Scheme.Name, config.Guard.Label(), config.Clients, config.TTL, config.Seed, config.Length)
	config.Report = reportSoak(w, config.Length)
	result, err := soak.Run(ctx, config)
	if progress.OnTerminal(w) {
		fmt.Fprint(w, progress.InPlace)
	}
	if err != nil {
		fmt.Fprintf(w, "the events so far are in %s\n", config.Folder)
		return err
	}
	if result.Outcome != chaos.Breaks && !s.keep {
		if err := os.RemoveAll(config.Folder); err != nil {
			return err
		}
		config.Folder = ""
	}
	return concludeSoak(w, config, result)
}

// reportSoak returns a function that prints the running counts. On a terminal it updates a single
// line in place; otherwise it prints one line per minute.
func reportSoak(w io.Writer, length time.Duration) func(soak.Counts) {
	terminal := progress.OnTerminal(w)
	next := time.Minute
	return func(c soak.Counts) {
		begin, end := progress.InPlace, ""
		if !terminal {
			if c.Took < next {
				return
			}
			next += time.Minute
			begin, end = "", "\n"
		}
		fmt.Fprintf(w, "%s%v done, %v left: %s; harness: %v%s", begin,
			c.Took.Round(time.Second), max(length-c.Took, 0).Round(time.Second), soakNumbers(c), c.Footprint, end)
	}
}

func soakNumbers(c soak.Counts) string {
	return fmt.Sprintf("%d grants, %d writes, %d refused, %d faults, %d failures",
		c.Acquisitions(), c.Writes, c.Refusals, c.TotalFaults(), c.Damage())
}

// concludeSoak prints the result and returns the exit status as an error, or nil for status 0.
func concludeSoak(w io.Writer, config soak.Config, r soak.Result) error {
	printSoakFaults(w, r.Counts)
	if len(r.FirstDamage) > 0 {
		fmt.Fprintln(w, "the events before the first failure:")
		for _, e := range r.FirstDamage {
			fmt.Fprintf(w, "  %v\n", e)
		}
	}
	switch {
	case r.FinalFootprint == (soak.Footprint{}):
		fmt.Fprintln(w, "harness: the soak was too short to measure growth in resource usage")
	case r.Growth != "":
		fmt.Fprintf(w, "harness: %v after the warm-up, %v at the end: POSSIBLE LEAK: %s\n",
			r.WarmFootprint, r.FinalFootprint, r.Growth)
	default:
		fmt.Fprintf(w, "harness: %v after the warm-up, %v at the end: no growth\n",
			r.WarmFootprint, r.FinalFootprint)
	}
	if r.Interrupted {
		fmt.Fprintf(w, "interrupted after %v\n", r.Took.Round(time.Second))
	}
	expected := suite.ExpectedOfSoak(config.Scheme.Base(), config.Guard)
	verdict := "as expected"
	// To pass this guard, a stale write must arrive just before the next holder's first write.
	onlyGapBreaks := config.Guard == chaos.GuardWrites && !sim.LacksTokenFor(config.Scheme.Name, config.Guard)
	if onlyGapBreaks && r.Outcome == chaos.Holds {
		expected, verdict = chaos.Holds, "but this guard has a gap that a soak rarely hits (see chaos search)"
	}
	switch {
	case r.Outcome == chaos.Inconclusive && r.InFlight > 0:
		verdict = "a write is still in flight"
	case r.Outcome == chaos.Inconclusive:
		verdict = "no client outlived its lease"
	case r.Outcome != expected:
		verdict = fmt.Sprintf("EXPECTED %s", expected)
	}
	found := r.Verdict
	found.Refusals = 0 // already reported by soakNumbers
	parts := []string{string(r.Outcome) + ", " + verdict, soakNumbers(r.Counts)}
	parts = append(parts, found.Summary()...)
	parts = append(parts, check.Summarize(
		check.Count{N: r.Shared, One: "token granted twice", Many: "tokens granted twice"},
		check.Count{N: r.Expiries, One: "lease overrun", Many: "lease overruns"})...)
	fmt.Fprintf(w, "=> %s\n", strings.Join(parts, ", "))
	fmt.Fprintf(w, "seed: %d\n", config.Seed)
	if config.Folder != "" {
		fmt.Fprintf(w, "the events are in %s\n", config.Folder)
	}
	switch {
	case r.Outcome == chaos.Inconclusive:
		return status(inconclusive)
	case r.Outcome != expected, r.Growth != "":
		return status(unexpected)
	}
	return nil
}

// printSoakFaults prints how often each fault was injected and which faults were ineffective or
// unsupported.
func printSoakFaults(w io.Writer, c soak.Counts) {
	lists := []struct {
		title  string
		counts map[string]int
	}{
		{"faults", c.Faults},
		{"faults that had no effect", c.Ineffective},
	}
	for _, list := range lists {
		var parts []string
		for _, name := range slices.Sorted(maps.Keys(list.counts)) {
			parts = append(parts, fmt.Sprintf("%s %d", name, list.counts[name]))
		}
		if len(parts) > 0 {
			fmt.Fprintf(w, "%s: %s\n", list.title, strings.Join(parts, ", "))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.Excluded)) {
		fmt.Fprintf(w, "not supported by these masters: %s: %s\n", name, c.Excluded[name])
	}
}
