//go:build unix

package suite

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/check"
	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/chaos/live/cluster"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/report"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/chaos/suite/cmdline"
)

// An externalLock is a lock that is a program of its own. It plays the scenarios of the built-in locks that it is compared with.
type externalLock struct {
	chaos.Scheme
	like     []string // the first one has as many masters, and is correct
	tokens   bool
	own      bool // from --lock: it also plays the rules, and its mistakes decide the exit status
	minTTL   time.Duration
	clusters *cluster.Pool // nil if it uses Redis masters
	option   string        // the setting that selects it
	version  string        // of its servers, with their name; "" if they are Redis
	measured string        // how its servers run for measurements; "" if as in the scenarios
}

// named matches a value of --lock that names the lock.
var named = regexp.MustCompile(`^([a-z][a-z0-9_.-]*)=(.+)$`)

// parseLocks returns the locks of the --lock flags, whose values are COMMAND or NAME=COMMAND.
func parseLocks(flags []string) (locks []externalLock, err error) {
	for _, command := range flags {
		if strings.TrimSpace(command) == "" {
			continue // from make
		}
		words := strings.Fields(command)
		name := filepath.Base(words[len(words)-1])
		name = strings.TrimSuffix(name, filepath.Ext(name))
		if match := named.FindStringSubmatch(command); match != nil {
			name, command = match[1], match[2]
		}
		taken := func(s chaos.Scheme) bool { return s.Name == name }
		if slices.ContainsFunc(schemes.All(), taken) || slices.ContainsFunc(locks, func(l externalLock) bool { return taken(l.Scheme) }) {
			return nil, fmt.Errorf("there are two locks with the name %s: use --lock NAME=COMMAND", name)
		}
		scheme := chaos.Scheme{Name: name, About: "the program " + command, Program: command, Masters: mostMasters}
		option := cmdline.Setting("LOCK", name+"="+command)
		locks = append(locks, externalLock{Scheme: scheme, like: append(onOneMaster, onFiveMasters...), option: option, own: true, tokens: true})
	}
	return locks, nil
}

// mostMasters is how many masters a lock program can use.
const mostMasters = 5

// The built-in locks that other locks are compared with.
var (
	onOneMaster   = []string{"single", "single-failover"}
	onFiveMasters = []string{"redlock"}
)

// selected returns the selected schemes. A run with external locks has only some of the others, so that the reader finds their columns.
func (sel selection) selected() ([]chaos.Scheme, error) {
	if strings.Contains(sel.Scheme, "/") {
		return choose(nil, sel.Scheme, schemes.ByName)
	}
	all := schemes.All()
	if len(sel.external) > 0 && sel.Scheme == "" {
		compared := []string{"no-lock", "single", "redlock-one", "redlock"}
		all = slices.DeleteFunc(all, func(s chaos.Scheme) bool { return !slices.Contains(compared, s.Name) })
	}
	for _, l := range sel.external {
		all = append(all, l.Scheme)
	}
	return choose(all, sel.Scheme, func(name string) (chaos.Scheme, error) {
		return chaos.ByName("scheme", all, name, func(s chaos.Scheme) string { return s.Name })
	})
}

// externalLock returns the external lock with a name, or an empty one.
func (sel selection) externalLock(name string) (l externalLock) {
	if i := slices.IndexFunc(sel.external, func(l externalLock) bool { return l.Name == name }); i >= 0 {
		l = sel.external[i]
	}
	return l
}

// runOf returns a run with a scheme and its servers.
func (sel selection) runOf(pool *masters.Pool, scheme chaos.Scheme) live.Run {
	return live.Run{Pool: pool, Clusters: sel.externalLock(scheme.Name).clusters, Scheme: scheme}
}

// useDefaults ends the servers of other systems, and lets the next ones start with their own default settings.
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

// probedMistakes says how to mend the mistakes that show before any scenario.
var probedMistakes = map[error]string{
	live.ErrNeverGranted: "grant the lock if SET key value NX PX ttl_ms succeeded on a majority of the masters",
	live.ErrOtherMasters: "let all clients use the same one master, or require grants from more than half of all masters",
}

// probe finds out what the external locks do with their servers, and returns the selected runs.
func (sel selection) probe(ctx context.Context, w io.Writer, pool *masters.Pool) ([]live.Run, error) {
	for i := range sel.external {
		l := &sel.external[i]
		var err error
		if l.clusters == nil {
			l.Masters = min(l.Masters, cmp.Or(sel.given, mostMasters))
		}
		offered := l.Masters
		probe := live.Probe
		if l.own {
			probe = live.ProbeUnknown
		}
		l.Scheme, l.tokens, err = probe(ctx, sel.runOf(pool, l.Scheme))
		for mistake, mend := range probedMistakes {
			if l.own && errors.Is(err, mistake) {
				fmt.Fprintf(w, "Mistakes of a lock: %s: %v.\nTo fix it, %s.\n", l.Name, mistake, mend)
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
		fmt.Fprintln(w, l.probed(offered))
	}
	return sel.cells()
}

// probed says what the probe has found, which offered so many masters.
func (l *externalLock) probed(offered int) string {
	uses := fmt.Sprintf("%d of %d masters", l.Masters, offered)
	if l.clusters != nil {
		uses = check.Summarize(check.Count{N: l.Masters, One: "server", Many: "servers"})[0] + " of " + l.clusters.Name
	}
	tokens := "no fencing tokens"
	if l.tokens {
		tokens = "fencing tokens"
	}
	return fmt.Sprintf("lock %s: it uses %s, and has %s", l.Name, uses, tokens)
}

// description describes the lock to the reader of the report.
func (l externalLock) description() report.Lock {
	system := "redis"
	if l.clusters != nil {
		system = l.clusters.Name
	}
	return report.Lock{Name: l.Name, About: l.About, Like: l.like, System: system, Version: l.version, Servers: l.Masters, Measured: l.measured}
}

// join adds the lock to a scenario, with the guards that can make a difference. It has no expected outcome.
func (l externalLock) join(s chaos.Scenario) chaos.Scenario {
	if s.Sentinel != nil {
		return s // a program gets the addresses of masters, not of Sentinels
	}
	guards := chaos.Expectation{}
	if s.Rule {
		if l.own && l.Masters >= s.MinServers && (l.tokens || !s.NeedsTokens) {
			guards[chaos.NoGuard] = chaos.Unknown
		}
	} else if s.AnySystem {
		guards[chaos.NoGuard] = chaos.Unknown // even if the lock cannot play it: the report then says why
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

// expected returns the outcome that a run must have, after its last play has ended with err. A user's lock must hold where a correct lock
// does. Its scenario does not expect that, because a run that holds during a stall may have missed a race, and must be played again.
func (sel selection) expected(r live.Run, err error) chaos.Outcome {
	l := sel.externalLock(r.Scheme.Name)
	mustHold := l.own && r.Guard == chaos.NoGuard && l.description().MustHold(r.Scenario)
	possible := !errors.Is(err, masters.ErrUnsupported) && !errors.Is(err, chaos.ErrNoExtend)
	switch {
	case mustHold && possible:
		return chaos.Holds
	case errors.Is(err, live.ErrBusy):
	case errors.Is(err, masters.ErrKind), r.Scheme.Program != "" && err != nil:
		return chaos.Inconclusive
	}
	return r.Scenario.Expect[r.Scheme.Name][r.Guard]
}

// playBasicsFirst plays the basic rules one by one, and then the other runs. A lock that breaks a basic rule plays nothing more, because
// other scenarios would wait in vain, or name the wrong mistake.
func (sel selection) playBasicsFirst(ctx context.Context, w io.Writer, pool *masters.Pool, runs []live.Run) (cells []report.Cell, stories []report.Story, err error) {
	ofProgram := func(r live.Run) bool { return r.Scheme.Program != "" }
	for len(runs) > 0 && runs[0].Scenario.Basic {
		played, story, err := sel.playAll(ctx, w, pool, runs[:1])
		cells, stories, runs = append(cells, played...), append(stories, story...), runs[1:]
		if err != nil {
			return cells, stories, err
		}
		c := played[0]
		// Such a lock has done what the rule asks, but its keys expire too early. A later rule names the cause.
		onlyBreaksPromise := c.Mistake != nil && *c.Mistake == chaos.BreaksPromise
		if c.Verdict == chaos.Breaks && !onlyBreaksPromise && len(runs) > 0 {
			fmt.Fprintf(w, "lock %s: it breaks in %s, which the other scenarios rely on. Fix that first.\n", c.Scheme, c.Fault)
			runs = slices.DeleteFunc(slices.Clone(runs), func(r live.Run) bool { return r.Scheme.Name == c.Scheme })
			if !slices.ContainsFunc(runs, ofProgram) {
				return cells, stories, nil
			}
		}
	}
	more, moreStories, err := sel.playWhereNeeded(ctx, w, pool, runs)
	return append(cells, more...), append(stories, moreStories...), err
}

// hasMistake reports whether a user's lock broke where it must hold.
func (sel selection) hasMistake(results report.Results) bool {
	return slices.ContainsFunc(results.Unexpected(), func(c report.Cell) bool { return c.Verdict == chaos.Breaks && sel.externalLock(c.Scheme).own })
}
