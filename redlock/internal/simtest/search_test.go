package simtest

import (
	"bytes"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9/logging"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"

	"github.com/quorumlock/quorumlock/internal/testing/tier"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/verify"
)

var (
	from        = flag.Uint64("from", 0, "the first seed of the search")
	seedCount   = flag.Uint64("seeds", defaultSeeds, "how many seeds to run")
	planFile    = flag.String("plan", "", "run only the plan in this `file`")
	wire        = flag.Bool("wire", false, "add each Redis command to the event log")
	onlyChecker = flag.String("judge", "", "report only the checkers whose names match this `regexp`")
	survey      = flag.Bool("survey", false, "continue after a failure, and print only its last line")
)

// The plans of this many seeds exercise every checker, and reach every step and call.
const seedsForCheckers, seedsForAll = 100, 250

// The search generates a random plan of clients, calls and faults from each seed, and runs it under
// the checkers of all documented guarantees.
func TestSearchFindsNoViolation(t *testing.T) {
	if *planFile != "" {
		replay(t, *planFile)
		return
	}
	search(t, *seedCount)
}

// search runs the plans of count seeds, starting at -from, and checks what they have covered.
func search(t *testing.T, count uint64) {
	var covered verify.Coverage
	for seed := *from; seed < *from+count; seed++ {
		coverage, proceed := trySeed(t, seed)
		if !proceed {
			return
		}
		covered.Add(coverage)
	}

	if count >= seedsForCheckers && !t.Failed() {
		checkCheckers(t, covered)
	}
	if count >= seedsForAll && !t.Failed() {
		checkCoverage(t, covered)
	}
}

// trySeed runs the plan of a seed. It returns what the plan has covered, and whether the search
// should proceed. The tests of chaos/internal/mutants match its failure texts, and those of replay.
func trySeed(t *testing.T, seed uint64) (coverage verify.Coverage, proceed bool) {
	p := plan.Generate(seed)
	result := runWithFlags(t, p)
	f := result.Failure
	if f == nil {
		return result.Coverage, true
	}

	if *survey {
		_, last, _ := strings.Cut(f.Events, "FALSE: ")
		t.Errorf("%s, seed %d: %.200s", f.Checker.Name, seed, last)
		return result.Coverage, flag.Lookup("test.failfast").Value.String() != "true"
	}

	p, f = shrink(t, p, f)
	file := filepath.Join(os.TempDir(), fmt.Sprintf("%s-%d.yaml", f.Checker.Name, seed))
	require.NoError(t, os.WriteFile(file, []byte(p.String()), 0o644))
	t.Errorf("seed %d: false: %s ...\n\n%v\n%s\n\nRun it again with -plan %s, or move that file to testdata.",
		seed, f.Checker.Sentence, p, f.Events, file)
	return result.Coverage, false
}

// A plan that the search has saved becomes a regression test when it is moved to testdata.
func TestRegressionPlansViolateNoGuarantee(t *testing.T) {
	files, err := filepath.Glob("testdata/*.yaml")
	require.NoError(t, err)
	require.NotEmpty(t, files, "plans in testdata")

	for _, file := range tier.Sample(4, files) {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".yaml"), func(t *testing.T) { replay(t, file) })
	}
}

// replay runs the plan that is stored in file.
func replay(t *testing.T, file string) {
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	var p plan.Plan
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	require.NoError(t, decoder.Decode(&p))

	if f := runWithFlags(t, p).Failure; f != nil {
		t.Errorf("false: %s ...\n\n%s", f.Checker.Sentence, f.Events)
	}
}

// runWithFlags runs a plan with the settings of -judge and -wire.
func runWithFlags(t *testing.T, p plan.Plan) verify.Result {
	return verify.Run(t, p, verify.Config{OnlyChecker: *onlyChecker, Wire: *wire})
}

func TestMain(m *testing.M) {
	logging.Disable()
	slog.SetDefault(slog.New(slog.DiscardHandler)) // or the clients would log the outages of each world

	runtime.GOMAXPROCS(1)    // faster, and goroutines run in nearly the same order each time
	debug.SetGCPercent(1000) // each world begins with a collection
	os.Exit(m.Run())
}
