// Testnames makes it safe to rename a test. Several make targets select their tests by build tag
// and name, and go test does not complain if a test no longer matches. So make lint runs this
// command, which fails if no target runs a test, or if a page or comment names a test that does not
// exist.
//
// Run it in the repository's root. With -list, it prints the tests of each target instead, so that
// you can compare them before and after a change.
package main

import (
	"flag"
	"fmt"
	"log"
	"os"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/internal/manual"
)

func main() {
	log.SetFlags(0)
	list := flag.Bool("list", false, "print the tests that each make target runs")
	flag.Parse()

	targets, err := readTargets()
	if err != nil {
		log.Fatal(err)
	}
	repo, err := readTree(os.DirFS("."))
	if err != nil {
		log.Fatal(err)
	}
	if *list {
		printTests(repo, targets)
	} else if problems := check(repo, targets); len(problems) > 0 {
		log.Fatal(strings.Join(problems, "\n"))
	}
}

func printTests(repo *tree, targets []target) {
	for _, target := range targets {
		for _, test := range repo.tests {
			if target.runs(repo, test) {
				fmt.Println(target.name, test.file, test.name)
			}
		}
	}
}

// check returns a message for each test that no target runs, and for each stale mention of a test.
func check(repo *tree, targets []target) (problems []string) {
	for _, test := range repo.tests {
		runsTest := func(t target) bool { return t.runs(repo, test) }
		if !slices.ContainsFunc(targets, runsTest) {
			problems = append(problems, fmt.Sprintf("%s: no make target runs %s; see %s",
				test.file, test.name, manual.URL("CONTRIBUTING.md#test-names")))
		}
	}
	for _, mention := range repo.mentions {
		if !repo.hasTest(mention.name) {
			problems = append(problems, fmt.Sprintf("%s: %s does not exist", mention.file, mention.name))
		}
	}
	return problems
}
