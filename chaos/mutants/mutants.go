package mutants

import (
	_ "embed"
	"slices"
	"strings"
)

// A Mutant is one seeded bug: a change to one function.
type Mutant struct {
	Name    string
	About   string // one line: what is wrong with it
	Package string // its folder, from the module's root
	Patch   string // see the comment of this package
	Caught  string // by which property of chaos/mutants/hunt, or by which judge
	Search  string // in which of its searches, for a bug that is too rare to be found soon by all in turn
}

var (
	//go:embed all.txt
	forHunt string

	//go:embed judges.txt
	forJudges string
)

// All returns the mutants of all.txt.
func All() []Mutant { return parse(forHunt) }

// ForJudges returns the mutants of judges.txt. Caught names a judge of redlock/simtest, and several judges may have the same mutant.
func ForJudges() []Mutant {
	all := parse(forJudges)
	known := slices.Concat(All(), all)
	for i, m := range all {
		if m.Patch == "" {
			all[i] = known[slices.IndexFunc(known, func(other Mutant) bool { return other.Name == m.Name })]
			all[i].Caught, all[i].Search = m.Caught, ""
		}
	}
	return all
}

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
