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
	commands := commandsOfTheBugsPage(t)
	if len(commands) == 0 {
		t.Fatal("the page has no commands")
	}
	for _, command := range commands {
		shows := false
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

// commandsOfTheBugsPage returns the indented commands, and the code in the last column of each table.
// If that code has only variables, they are for make search if they name a fault, and otherwise for
// make chaos.
func commandsOfTheBugsPage(t *testing.T) (commands []string) {
	code := regexp.MustCompile("(?m)`([^`]*)` \\|$|^    (\\S.*)")
	for _, found := range code.FindAllStringSubmatch(read(t, "docs/harness/bugs.md"), -1) {
		command := strings.TrimSpace(found[1] + found[2])
		switch {
		case strings.HasPrefix(command, "make "), strings.HasPrefix(command, "go "):
		case strings.Contains(command, "FAULT="):
			command = "make search " + command
		default:
			command = "make chaos " + command
		}
		commands = append(commands, command)
	}
	return commands
}
