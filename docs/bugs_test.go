package docs_test

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/mutants"
	"github.com/quorumlock/quorumlock/chaos/scenarios"
	"github.com/quorumlock/quorumlock/chaos/sim"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// Other tests confirm what the harness expects. A -run that matches nothing would pass without a word.
func TestCommandsOfTheBugsPageShowABug(t *testing.T) {
	checks := map[string]func(a, b string) bool{
		`make chaos SCENARIO=(\S+) SCHEME=(\S+)`: func(name, scheme string) bool {
			s, err := scenarios.ByName(name)
			return err == nil && s.Expect[scheme][chaos.NoGuard] == chaos.Breaks
		},
		`make search SCHEME=(\S+) FAULT=(\S+)`: func(scheme, fault string) bool {
			return sim.Expected(scheme, fault, chaos.NoGuard) == chaos.Breaks
		},
		`go test -v \./(chaos/mutants) -run Hunt/\^(\S+)\$`: func(_, name string) bool {
			return slices.ContainsFunc(mutants.All(), func(m mutants.Mutant) bool { return m.Name == name })
		},
		`go test \./(redlock/simtest) -run Plans/(\S+)`: func(folder, plan string) bool {
			_, err := fs.Stat(checkout, path.Join(folder, "testdata", plan+".yaml"))
			return err == nil
		},
		`go test .*\./(\S+) -run (\w+)`: func(folder, name string) bool {
			tests, err := fs.Glob(checkout, folder+"/*_test.go")
			testenv.NoError(t, err)
			declaration := regexp.MustCompile(`\nfunc Test\w*` + name)
			return slices.ContainsFunc(tests, func(file string) bool { return declaration.MatchString(read(t, file)) })
		},
	}
	commands := regexp.MustCompile("(?m)`((?:make|go) [^`]*)` \\|$|^    (\\S.*)").FindAllStringSubmatch(read(t, "docs/harness/bugs.md"), -1)
	if len(commands) == 0 {
		t.Fatal("the page has no commands")
	}
	for _, found := range commands {
		command, shows := strings.TrimSpace(found[1]+found[2]), false
		for form, check := range checks {
			if m := regexp.MustCompile("^" + form + "$").FindStringSubmatch(command); m != nil {
				shows = check(m[1], m[2])
			}
		}
		if !shows {
			t.Errorf("no such command, or no bug is expected: %s", command)
		}
	}
}
