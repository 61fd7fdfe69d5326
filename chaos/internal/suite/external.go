//go:build unix

package suite

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
	"github.com/quorumlock/quorumlock/chaos/internal/external"
	"github.com/quorumlock/quorumlock/chaos/internal/live"
	"github.com/quorumlock/quorumlock/chaos/internal/live/cluster"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/internal/servers/cmdline"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
)

// An externalLock is a lock implemented by a separate program. It runs the same scenarios as the
// built-in locks it is compared with.
type externalLock struct {
	chaos.Scheme
	like   []string // comparable locks; the first is correct and has as many masters
	tokens bool     // the lock issues fencing tokens
	// own is set for a lock given with --lock. Such a lock also runs the rule scenarios, and its
	// bugs determine the exit status.
	own      bool
	minTTL   time.Duration
	clusters *cluster.Pool // nil if it uses Redis masters
	option   string        // command-line setting that selects the lock
	version  string        // server name and version; "" for Redis
	measured string        // server setup for measurements; "" if the same as for scenarios
}

// namedLockPattern matches a --lock value of the form NAME=COMMAND.
var namedLockPattern = regexp.MustCompile(`^([a-z][a-z0-9_.-]*)=(.+)$`)

// parseLocks parses the --lock flag values, each of which is COMMAND or NAME=COMMAND.
func parseLocks(flags []string) (locks []externalLock, err error) {
	for _, command := range flags {
		if strings.TrimSpace(command) == "" {
			continue // make passes empty flags
		}
		if scheme, ok := builtInLock(command); ok {
			return nil, fmt.Errorf("%s is a built-in lock: select it with SCHEME=%[2]s or --scheme %[2]s. "+
				"LOCK and --lock take a command that starts your own lock", command, scheme.Name)
		}
		words := strings.Fields(command)
		name := strings.Trim(filepath.Base(words[len(words)-1]), "/")
		name = cmp.Or(strings.TrimSuffix(name, filepath.Ext(name)), "mine") // "go run ." names no file
		option := cmdline.Setting("LOCK", command)                          // as given, because NAME= does not accept every derived name
		if match := namedLockPattern.FindStringSubmatch(command); match != nil {
			name, command = match[1], match[2]
		}
		taken := func(s chaos.Scheme) bool { return s.Name == name }
		takenByLock := func(l externalLock) bool { return taken(l.Scheme) }
		if slices.ContainsFunc(schemes.All(), taken) || slices.ContainsFunc(locks, takenByLock) {
			return nil, fmt.Errorf("the lock name %s is already taken: choose another with LOCK='NAME=COMMAND' or --lock 'NAME=COMMAND'", name)
		}
		scheme := chaos.Scheme{Name: name, About: "the program " + command, Program: command, Masters: maxMasters}
		locks = append(locks, externalLock{
			Scheme: scheme,
			like:   append(onOneMaster, onFiveMasters...),
			option: option,
			own:    true,
			tokens: true,
		})
	}
	return locks, nil
}

// builtInLock returns the scheme that the user meant if command is a scheme's name. An alias or
// another spelling counts only if no program has that name.
func builtInLock(command string) (chaos.Scheme, bool) {
	scheme, err := schemes.ByName(command)
	if err != nil {
		return scheme, false
	}
	_, err = exec.LookPath(strings.Fields(command)[0])
	return scheme, scheme.Name == command || err != nil
}

// maxMasters is the maximum number of masters that a lock program can use.
const maxMasters = 5

// The built-in locks that external locks are compared with.
var (
	onOneMaster   = []string{"single", "single-failover"}
	onFiveMasters = []string{"redlock"}
)

// selected returns the selected schemes. Unless a scheme is selected by name, a run with external
// locks includes only a few built-in ones, so that the external locks' columns are easy to find.
func (sel selection) selected() ([]chaos.Scheme, error) {
	if strings.Contains(sel.Scheme, "/") {
		return choose(nil, sel.Scheme, schemes.ByName)
	}
	all := schemes.All()
	if len(sel.external) > 0 && sel.Scheme == "" {
		compared := []string{"no-lock", "single", "redlock-one", "redlock"}
		all = slices.DeleteFunc(all, func(s chaos.Scheme) bool {
			return !slices.Contains(compared, s.Name)
		})
	}
	for _, l := range sel.external {
		all = append(all, l.Scheme)
	}
	return choose(all, sel.Scheme, func(name string) (chaos.Scheme, error) {
		return chaos.ByName("scheme", all, name, func(s chaos.Scheme) string { return s.Name })
	})
}

// externalLock returns the named external lock, or the zero value if there is none.
func (sel selection) externalLock(name string) (l externalLock) {
	if i := slices.IndexFunc(sel.external, func(l externalLock) bool { return l.Name == name }); i >= 0 {
		l = sel.external[i]
	}
	return l
}

// runOf returns a run configured with scheme and the servers it needs.
func (sel selection) runOf(pool *masters.Pool, scheme chaos.Scheme) live.Run {
	return live.Run{Pool: pool, Clusters: sel.externalLock(scheme.Name).clusters, Scheme: scheme}
}

// useDefaults shuts down the non-Redis servers and arranges for their replacements to start with
// each system's default settings. It skips systems that have no separate setup for measurements.
func (sel selection) useDefaults() error {
	for i, l := range sel.external {
		if l.measured == "" {
			continue
		}
		if err := l.clusters.Close(); err != nil {
			return err
		}
		system := l.clusters.System
		system.Command += " --defaults"
		sel.external[i].clusters = cluster.NewPool(system)
	}
	return nil
}

// probeFixes maps each bug that probing can detect, before any scenario runs, to its fix.
var probeFixes = map[error]string{
	live.ErrNeverGranted: "grant the lock if SET key value NX PX ttl_ms succeeded on a majority of the masters",
	live.ErrOtherMasters: "make all clients use the same master, or require grants from more than half of all masters",
}

// probe determines how each external lock uses its servers, records that in sel.external, and
// returns the selected runs. If it finds a bug in a user's lock, it prints the fix and returns
// [ErrMistake].
func (sel selection) probe(ctx context.Context, w io.Writer, pool *masters.Pool) ([]live.Run, error) {
	for i := range sel.external {
		l := &sel.external[i]
		var err error
		if l.clusters == nil {
			l.Masters = min(l.Masters, cmp.Or(sel.given, maxMasters))
		}
		offered := l.Masters
		probe := live.Probe
		if l.own {
			probe = live.ProbeUnknown
		}
		l.Scheme, l.tokens, err = probe(ctx, sel.runOf(pool, l.Scheme))
		for mistake, fix := range probeFixes {
			if l.own && errors.Is(err, mistake) {
				fmt.Fprintf(w, "Bug in lock %s: %v.\nTo fix it, %s.\n", l.Name, mistake, fix)
				return nil, ErrMistake
			}
		}
		if err != nil {
			return nil, err
		}
		l.like = onOneMaster
		if l.Masters > 1 {
			l.like = onFiveMasters
		}
		fmt.Fprintln(w, l.probeSummary(offered))
	}
	return sel.cells()
}

// probeSummary describes the probe's findings, given the number of masters it offered to the lock.
func (l *externalLock) probeSummary(offered int) string {
	uses := fmt.Sprintf("%d of %d masters", l.Masters, offered)
	if l.clusters != nil {
		servers := check.Count{N: l.Masters, One: "server", Many: "servers"}
		uses = check.Summarize(servers)[0] + " of " + l.clusters.Name
	}
	tokens := "no fencing tokens"
	if l.tokens {
		tokens = "fencing tokens"
	}
	return fmt.Sprintf("lock %s uses %s and has %s", l.Name, uses, tokens)
}

// description returns the lock's entry in the report.
func (l externalLock) description() report.Lock {
	system := "redis"
	if l.clusters != nil {
		system = l.clusters.Name
	}
	return report.Lock{
		Name:     l.Name,
		About:    l.About,
		Like:     l.like,
		System:   system,
		Version:  l.version,
		Servers:  l.Masters,
		Measured: l.measured,
	}
}

// join returns a copy of s that includes l, with the guards that can affect its result. No outcome
// is expected of l. If s does not apply to l, l gets no guards and is therefore not run.
func (l externalLock) join(s chaos.Scenario) chaos.Scenario {
	if s.Sentinel != nil {
		return s // lock programs are given master addresses, not Sentinel addresses
	}
	if s.BareTokens {
		return s // a lock program has no holders, so this would repeat another scenario
	}
	guards := chaos.Expectation{}
	if s.Rule {
		if l.own && l.Masters >= s.MinServers && (l.tokens || !s.NeedsTokens) {
			guards[chaos.NoGuard] = chaos.Unknown
		}
	} else if s.AnySystem || l.own && s.Name == suspendScenario {
		guards[chaos.NoGuard] = chaos.Unknown // if the lock cannot run it, the report explains why
	} else if l.clusters != nil {
		return s
	}
	for _, like := range l.like {
		for _, guard := range s.Guards(like) {
			if guard != chaos.GuardMark && (l.tokens || !guard.UsesTokens()) {
				guards[guard] = chaos.Unknown
			}
		}
	}
	expect := map[string]chaos.Expectation{l.Name: guards}
	maps.Copy(expect, s.Expect)
	s.Expect = expect
	return s
}

// expected returns the required outcome of r, given the error from its last attempt. A user's lock
// must hold without a guard wherever a correct lock does, unless the masters or the lock cannot run
// the scenario. That expectation is not stored in the scenario, because a run that holds during a
// machine stall may have missed a race and must be retried.
func (sel selection) expected(r live.Run, err error) chaos.Outcome {
	l := sel.externalLock(r.Scheme.Name)
	mustHold := l.own && r.Guard == chaos.NoGuard && l.description().MustHold(r.Scenario)
	possible := !errors.Is(err, masters.ErrUnsupported) && !errors.Is(err, chaos.ErrNoExtend)
	switch {
	case mustHold && possible:
		return chaos.Holds
	case errors.Is(err, live.ErrBusy):
		// A stall is never expected, even of a lock program, so keep the scenario's expectation.
	case errors.Is(err, external.ErrProgram) && r.Guard != chaos.NoGuard:
		// No guard makes a scenario impossible, so the run has only missed its verdict.
	case errors.Is(err, masters.ErrKind), r.Scheme.Program != "" && err != nil:
		return chaos.Inconclusive
	}
	return r.Scenario.Expect[r.Scheme.Name][r.Guard]
}

// runBasicsFirst runs the basic rule scenarios one at a time, followed by the remaining runs. A
// lock that violates a basic rule is not tested further, because later scenarios would time out or
// diagnose the wrong bug. If that leaves no lock program to test, the built-in locks are skipped
// too.
func (sel selection) runBasicsFirst(ctx context.Context, w io.Writer, pool *masters.Pool, runs []live.Run) (cells []report.Cell, stories []report.Story, err error) {
	ofProgram := func(r live.Run) bool { return r.Scheme.Program != "" }
	for len(runs) > 0 && runs[0].Scenario.Basic {
		results, story, err := sel.runAll(ctx, w, pool, runs[:1])
		cells = append(cells, results...)
		stories = append(stories, story...)
		runs = runs[1:]
		if err != nil {
			return cells, stories, err
		}
		c := results[0]
		// A lock that only breaks its promise satisfied the rule, but its keys expire too early.
		// Keep testing it, because a later rule identifies the cause.
		onlyBreaksPromise := c.Mistake != nil && *c.Mistake == chaos.BreaksPromise
		if c.Verdict == chaos.Breaks && !onlyBreaksPromise && len(runs) > 0 {
			fmt.Fprintf(w, "lock %s fails %s, a basic rule that the other scenarios rely on. Fix that first.\n",
				c.Scheme, c.Fault)
			runs = slices.DeleteFunc(slices.Clone(runs), func(r live.Run) bool {
				return r.Scheme.Name == c.Scheme
			})
			if !slices.ContainsFunc(runs, ofProgram) {
				return cells, stories, nil
			}
		}
	}
	more, moreStories, err := sel.runGuardsWhereNeeded(ctx, w, pool, runs)
	return append(cells, more...), append(stories, moreStories...), err
}

// hasMistake reports whether a user's lock broke where it must hold.
func (sel selection) hasMistake(results report.Results) bool {
	return slices.ContainsFunc(results.Unexpected(), func(c report.Cell) bool {
		return c.Verdict == chaos.Breaks && sel.externalLock(c.Scheme).own
	})
}
