package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
)

// A Lock describes an external lock, one that is implemented by a separate program.
type Lock struct {
	Name  string `json:"name"`
	About string `json:"about"`
	// Like names the built-in schemes whose scenarios the lock ran. A correct lock breaks only
	// where they do.
	Like    []string `json:"like"`
	System  string   `json:"system"`  // server type: "redis", "etcd", "postgres" or "zookeeper"
	Version string   `json:"version"` // server name and version; "" for Redis
	Servers int      `json:"servers"` // number of servers used

	Measured string `json:"measured,omitempty"` // server configuration during the measurements
}

const redis = "redis"

var systemNames = map[string]string{
	redis:       "Redis",
	"etcd":      "etcd",
	"postgres":  "PostgreSQL",
	"zookeeper": "ZooKeeper",
}

// external looks up an external lock by name.
func (r Results) external(scheme string) (l Lock, ok bool) {
	i := slices.IndexFunc(r.Locks, func(l Lock) bool { return l.Name == scheme })
	if i < 0 {
		return Lock{}, false
	}
	return r.Locks[i], true
}

// system returns the name of the system that a scheme uses.
func (r Results) system(scheme string) string {
	l, _ := r.external(scheme)
	system := cmp.Or(l.System, redis)
	return cmp.Or(systemNames[system], system)
}

// servers describes the number and type of a scheme's servers, such as "5 Redis". It omits the
// number if this release does not know the scheme.
func (r Results) servers(scheme string) string {
	l, external := r.external(scheme)
	if s, err := schemes.ByName(scheme); err == nil && !external {
		l.Servers = s.Masters
	}
	if l.Servers == 0 {
		return r.system(scheme)
	}
	return fmt.Sprintf("%d %s", l.Servers, r.system(scheme))
}

// about returns the description of a scheme, or "" if this release does not know the scheme.
func (r Results) about(scheme string) string {
	if l, external := r.external(scheme); external {
		return l.About
	}
	s, _ := schemes.ByName(scheme)
	return s.About
}

// findings describes what broke the external locks when the resource had no guard.
type findings struct {
	Groups []findingGroup
	Locks  [][]string // table with one row per external lock
	Note   string     // caveat about what the table does not show
}

// A findingGroup lists the scenarios that broke the same category of locks.
type findingGroup struct {
	Text  string
	Items []findingItem
}

type findingItem struct{ Fault, Text string }

const fewerScenarios = "The locks on Redis ran more scenarios than the others, because many faults apply only to Redis. " +
	"Compare locks scenario by scenario, not by how often they broke."

// findings explains each scenario once rather than per lock. Bugs in individual locks come first,
// followed by the scenarios that break every lock, every lock on one system, or only some locks.
func (r Results) findings() (f findings) {
	if len(r.Locks) == 0 {
		return f
	}
	g := r.grid(Live)
	var mistakes, everyLock, someLocks []findingItem
	onSystem := map[string][]findingItem{}
	for _, fault := range g.inMemory {
		scenario, err := scenarios.ByName(fault)
		if err != nil {
			continue
		}
		about := english.Sentences(asSentence(scenario.About), r.designNote(fault))
		buggy, shared, systems, held := r.broken(g, scenario)
		if len(buggy) > 0 {
			text := about + " " + buggy.String() + r.fixAdvice(g, fault, buggy)
			mistakes = append(mistakes, findingItem{fault, text})
		}
		switch {
		case len(shared) == 0: // no external lock broke, other than through a bug
		case held || len(buggy) > 0:
			someLocks = append(someLocks, findingItem{fault, about + " " + shared.String()})
		case len(systems) < len(r.systems()):
			system := strings.Join(systems, " and ")
			onSystem[system] = append(onSystem[system], findingItem{fault, about})
		default:
			everyLock = append(everyLock, findingItem{fault, about})
		}
	}
	f.add("Bugs (a correct lock of the same kind passes these scenarios)", mistakes)
	f.add("Every tested lock broke", everyLock)
	for _, system := range slices.Sorted(maps.Keys(onSystem)) {
		f.add("Every tested lock on "+system+" broke", onSystem[system])
	}
	f.add("Some locks broke", someLocks)
	f.Locks = [][]string{{"lock", "servers", "scenarios", "passed", "broke", "no result", "what was enough"}}
	for _, l := range r.Locks {
		f.Locks = append(f.Locks, r.lockSummary(g, l.Name))
	}
	if len(r.systems()) > 1 && !r.partial() {
		f.Note = fewerScenarios
	}
	return f
}

// lockSummary returns a lock's row in findings.Locks. Each of the lock's scenarios counts once, by
// its result without a guard, so that the columns add up.
func (r Results) lockSummary(g grid, lock string) []string {
	all := 0
	for _, fault := range g.mainFaults() {
		if len(g.at(fault, lock)) > 0 {
			all++
		}
	}
	t, check := g.worst(lock)
	return []string{
		lock, r.servers(lock),
		strconv.Itoa(all), strconv.Itoa(t.reached - t.broke), strconv.Itoa(t.broke), strconv.Itoa(all - t.reached),
		check,
	}
}

// broken returns the external locks that broke in s, grouped by symptom. The locks in buggy have a
// bug; those in shared broke where a correct lock may break too. It also returns the systems that
// ran the scenario and reports whether any lock held.
func (r Results) broken(g grid, s chaos.Scenario) (buggy, shared groups, systems []string, held bool) {
	for _, scheme := range g.schemes {
		c := g.cells[gridKey{s.Name, scheme, chaos.NoGuard}]
		if !c.decided() || scheme == noLock {
			continue
		}
		systems = appendUnique(systems, r.system(scheme))
		_, external := r.external(scheme)
		switch {
		case c.Verdict == chaos.Holds:
			held = true
		case r.showsBug(c, s):
			buggy.add(c.Symptom(), scheme)
		case external:
			shared.add(c.Symptom(), scheme)
		}
	}
	return buggy, shared, systems, held
}

// showsBug reports whether c, a run of s, broke an external lock where a correct lock holds.
func (r Results) showsBug(c Cell, s chaos.Scenario) bool {
	l, external := r.external(c.Scheme)
	return external && c.Guard == chaos.NoGuard && c.broke() && l.MustHold(s) && !r.brokeByDesign(c)
}

const advisoryLock = "postgres-advisory"

// brokeByDesign reports whether c shows a restart freeing PostgreSQL's advisory lock. Every other
// lock is stored in its servers' data, and must survive that.
func (r Results) brokeByDesign(c Cell) bool {
	isAdvisory := c.Scheme == advisoryLock && r.system(c.Scheme) == systemNames["postgres"]
	return isAdvisory && c.subject() == restartWithData && c.broke()
}

// designNote explains a break by design in the given scenario. It returns "" if there was none.
func (r Results) designNote(scenario string) string {
	return textIf(r.brokeByDesign(r.liveCell(scenario, advisoryLock, chaos.NoGuard)),
		"A restart frees "+advisoryLock+", because that lock lasts only as long as its connection. "+
			"That is a property of its design, not a bug.")
}

func (f *findings) add(text string, items []findingItem) {
	if len(items) > 0 {
		f.Groups = append(f.Groups, findingGroup{text, items})
	}
}

// systems returns the names of all systems in the run.
func (r Results) systems() (names []string) {
	for _, scheme := range r.grid(Live).schemes {
		names = appendUnique(names, r.system(scheme))
	}
	return names
}

// MustHold reports whether a correct lock of l's kind holds in s when the resource has no guard.
// Every lock must hold if s.Rule is set. Otherwise, l must hold if s.BeyondAlgorithm is not set and
// one of the schemes that l resembles is expected to hold. If l.Like is empty, the reference is
// Redlock on five masters.
func (l Lock) MustHold(s chaos.Scenario) bool {
	if s.Rule || s.BeyondAlgorithm {
		return s.Rule
	}
	like := l.Like
	if len(like) == 0 {
		like = []string{fiveMasters}
	} else if slices.Contains(like, plainLock) {
		// The "single" scheme measures its lease from the reply, a flaw that a lock on one master
		// can avoid. Compare with the correct single-master lock as well.
		like = append([]string{oneMaster}, like...)
	}
	return slices.ContainsFunc(like, func(scheme string) bool {
		return s.Expect[scheme][chaos.NoGuard] == chaos.Holds
	})
}

func sentenceCase(text string) string { return strings.ToUpper(text[:1]) + text[1:] }

// asSentence capitalizes about and appends a period, unless it is empty.
func asSentence(about string) string {
	if about == "" {
		return ""
	}
	return sentenceCase(about) + "."
}

// formatFindings returns the findings as lines for a terminal.
func (r Results) formatFindings() (lines []string) {
	f := r.findings()
	if len(f.Locks) == 0 {
		return nil
	}
	lines = append(lines, "WHAT BROKE without a guard")
	for _, group := range f.Groups {
		lines = append(lines, hanging("  ", group.Text+":")...)
		for _, item := range group.Items {
			lines = append(lines, hanging(fmt.Sprintf("    %-28s", item.Fault), item.Text)...)
		}
	}
	for _, row := range f.Locks {
		counts := fmt.Sprintf("  %-19s%-14s%-11s%-8s%-7s%-11s", row[0], row[1], row[2], row[3], row[4], row[5])
		lines = append(lines, hanging(counts, row[6])...)
	}
	if f.Note != "" {
		lines = append(lines, hanging("  ", f.Note)...)
	}
	return append(lines, "")
}
