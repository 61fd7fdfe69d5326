package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/scenarios"
	"github.com/quorumlock/quorumlock/chaos/schemes"
)

// Lock describes a lock that is a program of its own.
type Lock struct {
	Name    string   `json:"name"`
	About   string   `json:"about"`
	Like    []string `json:"like"`    // the schemes whose scenarios it has played; a correct lock breaks only where they do
	System  string   `json:"system"`  // of its servers: "redis", "etcd", "postgres" or "zookeeper"
	Version string   `json:"version"` // of its servers, with their name; "" if they are Redis
	Servers int      `json:"servers"` // how many it uses

	Measured string `json:"measured,omitempty"` // how its servers ran for the measurements
}

const redis = "redis"

var systemNames = map[string]string{redis: "Redis", "etcd": "etcd", "postgres": "PostgreSQL", "zookeeper": "ZooKeeper"}

// external returns the external lock with a name.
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

// servers returns the number of servers of a scheme, and their system.
func (r Results) servers(scheme string) string {
	l, external := r.external(scheme)
	if s, err := schemes.ByName(scheme); err == nil && !external {
		l.Servers = s.Masters
	}
	return fmt.Sprintf("%d %s", l.Servers, r.system(scheme))
}

// about describes a scheme. It returns "" for one that this version does not have.
func (r Results) about(scheme string) string {
	if l, external := r.external(scheme); external {
		return l.About
	}
	s, _ := schemes.ByName(scheme)
	return s.About
}

// findings says what broke the external locks while the resource checked nothing.
type findings struct {
	Groups []findingGroup
	Locks  [][]string // a table with a row for each external lock
	Note   string     // on what the table does not show
}

// A findingGroup has the scenarios that broke the same kind of locks.
type findingGroup struct {
	Text  string
	Items []findingItem
}

type findingItem struct{ Fault, Text string }

const fewerScenarios = "The locks on Redis ran more scenarios than the others, because many faults exist only for Redis. " +
	"So compare two locks scenario by scenario, and not by how often they broke."

// findings explains each scenario once: first the mistakes of the locks, and then what breaks every lock, those of one system, or some.
func (r Results) findings() (f findings) {
	if len(r.Locks) == 0 {
		return f
	}
	g := r.grid(Live)
	var mistakes, every, some []findingItem
	onSystem := map[string][]findingItem{}
	for _, fault := range g.inMemory {
		scenario, err := scenarios.ByName(fault)
		if err != nil {
			continue
		}
		about := asSentence(scenario.About)
		own, shared, systems, held := r.broken(g, scenario)
		if len(own) > 0 {
			mistakes = append(mistakes, findingItem{fault, about + " " + own.String() + r.mend(g, fault, own)})
		}
		switch {
		case len(shared) == 0:
		case held || len(own) > 0:
			some = append(some, findingItem{fault, about + " " + shared.String()})
		case len(systems) < len(r.systems()):
			on := strings.Join(systems, " and ")
			onSystem[on] = append(onSystem[on], findingItem{fault, about})
		default:
			every = append(every, findingItem{fault, about})
		}
	}
	f.add("Mistakes of a lock, because a correct lock of its kind holds", mistakes)
	f.add("Every tested lock broke", every)
	for _, on := range slices.Sorted(maps.Keys(onSystem)) {
		f.add("Every tested lock on "+on+" broke", onSystem[on])
	}
	f.add("Some locks broke", some)
	f.Locks = [][]string{{"lock", "servers", "broke in", "must check"}}
	for _, l := range r.Locks {
		broke, check := g.worst(l.Name)
		f.Locks = append(f.Locks, []string{l.Name, r.servers(l.Name), broke.String(), check})
	}
	if len(r.systems()) > 1 && !r.partial() {
		f.Note = fewerScenarios
	}
	return f
}

// broken returns the external locks that a scenario broke, by symptom: first those that have a mistake. It also returns the systems that
// played the scenario, and whether any lock held.
func (r Results) broken(g grid, s chaos.Scenario) (own, shared groups, systems []string, held bool) {
	for _, scheme := range g.schemes {
		c := g.cells[gridKey{s.Name, scheme, chaos.NoGuard}]
		if !c.decided() || scheme == noLock {
			continue
		}
		systems = appendNew(systems, r.system(scheme))
		l, external := r.external(scheme)
		switch {
		case c.Verdict == chaos.Holds:
			held = true
		case external && l.MustHold(s):
			own.add(c.Symptom(), scheme)
		case external:
			shared.add(c.Symptom(), scheme)
		}
	}
	return own, shared, systems, held
}

func (f *findings) add(text string, items []findingItem) {
	if len(items) > 0 {
		f.Groups = append(f.Groups, findingGroup{text, items})
	}
}

// systems returns the names of all systems in the run.
func (r Results) systems() (names []string) {
	for _, scheme := range r.grid(Live).schemes {
		names = appendNew(names, r.system(scheme))
	}
	return names
}

// MustHold reports whether a correct lock holds in the scenario if the resource checks nothing. A lock that is like no scheme is compared
// with five masters.
func (l Lock) MustHold(s chaos.Scenario) bool {
	if s.Rule || s.BeyondAlgorithm {
		return s.Rule
	}
	like := l.Like
	if len(like) == 0 {
		like = []string{five}
	} else if slices.Contains(like, base) {
		like = append([]string{one}, like...) // single counts its lease from the reply, and one master does not force that
	}
	return slices.ContainsFunc(like, func(scheme string) bool { return s.Expect[scheme][chaos.NoGuard] == chaos.Holds })
}

func sentenceCase(text string) string { return strings.ToUpper(text[:1]) + text[1:] }

// asSentence turns a description into a sentence. An empty one stays empty.
func asSentence(about string) string {
	if about == "" {
		return ""
	}
	return sentenceCase(about) + "."
}

// printFindings returns the findings as lines for a terminal.
func (r Results) printFindings() (lines []string) {
	f := r.findings()
	if len(f.Locks) == 0 {
		return nil
	}
	lines = append(lines, "WHAT BROKE while the resource checked nothing")
	for _, group := range f.Groups {
		lines = append(lines, hanging("  ", group.Text+":")...)
		for _, item := range group.Items {
			lines = append(lines, hanging(fmt.Sprintf("    %-28s", item.Fault), item.Text)...)
		}
	}
	for _, row := range f.Locks {
		lines = append(lines, fmt.Sprintf("  %-19s%-14s%-10s%s", row[0], row[1], row[2], row[3]))
	}
	if f.Note != "" {
		lines = append(lines, hanging("  ", f.Note)...)
	}
	return append(lines, "")
}
