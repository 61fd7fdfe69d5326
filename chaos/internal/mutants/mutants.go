package mutants

import (
	_ "embed"
	"slices"
	"strings"
)

// A Mutant is one seeded bug: a change to one function.
type Mutant struct {
	Name    string
	About   string // one-line description of the bug
	Package string // package folder, relative to the module root
	Patch   string // see the package documentation for the format
	Caught  string // the chaos/internal/mutants/hunt property, or the checker, that catches it
	// Search names the hunt search to run, for a bug too rare to be found quickly by cycling
	// through all of them.
	Search string
}

var (
	//go:embed all.txt
	forHunt string

	//go:embed judges.txt
	forJudges string

	//go:embed jobs.txt
	forJobs string

	//go:embed relays.txt
	forRelays string

	//go:embed overload.txt
	forOverload string
)

// All returns the mutants listed in all.txt.
func All() []Mutant { return parse(forHunt) }

// ForJobs returns the mutants listed in jobs.txt. Their Caught field names a test of package redlock.
func ForJobs() []Mutant { return parse(forJobs) }

// ForRelays returns the mutants listed in relays.txt. Their Caught field names a test in
// redlock/internal/simtest.
func ForRelays() []Mutant { return parse(forRelays) }

// ForOverload returns the mutants listed in overload.txt. Their Caught field names a test of package redlock.
func ForOverload() []Mutant { return parse(forOverload) }

// ForJudges returns the mutants listed in judges.txt. Their Caught field names a checker in
// redlock/internal/simtest. Several checkers may share a mutant.
func ForJudges() []Mutant {
	all := parse(forJudges)
	known := slices.Concat(All(), ForRelays(), ForOverload(), all)
	for i, m := range all {
		// An entry without a patch refers to the first mutant of that name.
		if m.Patch == "" {
			all[i] = known[slices.IndexFunc(known, func(other Mutant) bool { return other.Name == m.Name })]
			all[i].Caught, all[i].Search = m.Caught, ""
		}
	}
	return all
}

// parse parses a list of mutants in the format described in the package documentation. Paragraphs
// that start with "#" are comments.
func parse(list string) (all []Mutant) {
	for entry := range strings.SplitSeq(list, "\n\n") {
		if strings.HasPrefix(entry, "#") {
			continue
		}
		var m Mutant
		title, rest, _ := strings.Cut(entry, "\n")
		m.Name, m.About, _ = strings.Cut(title, ": ")
		rest, m.Patch, _ = strings.Cut(rest, "\n")
		m.Package, rest, _ = strings.Cut(rest, "caught by ")
		m.Package = strings.TrimSuffix(m.Package, ", ")
		m.Caught, m.Search, _ = strings.Cut(rest, " in ")
		all = append(all, m)
	}
	return all
}
