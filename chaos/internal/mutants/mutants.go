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
	Caught  string // the test or the checker that catches it
}

var (
	//go:embed client.txt
	forClient string

	//go:embed jobs.txt
	forJobs string

	//go:embed relays.txt
	forRelays string

	//go:embed overload.txt
	forOverload string

	//go:embed judges.txt
	forJudges string
)

// ForGo returns the mutants of Go code whose Caught field names a test.
func ForGo() []Mutant {
	return slices.Concat(parse(forClient), parse(forJobs), parse(forOverload), parse(forRelays))
}

// ForJudges returns the mutants listed in judges.txt. Their Caught field names a checker in
// redlock/internal/simtest. Several checkers may share a mutant.
func ForJudges() []Mutant {
	all := parse(forJudges)
	known := slices.Concat(ForGo(), all)
	for i, m := range all {
		// An entry without a patch refers to the first mutant of that name.
		if m.Patch == "" {
			all[i] = known[slices.IndexFunc(known, func(other Mutant) bool { return other.Name == m.Name })]
			all[i].Caught = m.Caught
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
		m.Package, m.Caught, _ = strings.Cut(rest, "caught by ")
		m.Package = strings.TrimSuffix(m.Package, ", ")
		all = append(all, m)
	}
	return all
}
