//go:build (long || full) && !race

package mutants_test

import (
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/mutants"
)

const simtest = root + "/redlock/simtest"

func TestEachJudgeHasAMutant(t *testing.T) {
	text, err := os.ReadFile(simtest + "/sentences_test.go")
	must(t, err)
	judges := regexp.MustCompile(`newJudge\("(.*?)"`).FindAllStringSubmatch(string(text), -1)
	if len(judges) == 0 {
		t.Fatal("no judges")
	}
	all := mutants.ForJudges()
	for _, judge := range judges {
		if !slices.ContainsFunc(all, func(m mutants.Mutant) bool { return m.Caught == judge[1] }) {
			t.Errorf("judges.txt has no mutant for the judge %s", judge[1])
		}
	}
	overlayForJudges(t)
}

func overlayForJudges(t *testing.T) mutants.Overlay {
	var distinct []mutants.Mutant
	for _, m := range mutants.ForJudges() {
		if !slices.ContainsFunc(distinct, func(other mutants.Mutant) bool { return other.Name == m.Name }) {
			distinct = append(distinct, m)
		}
	}
	overlay, err := mutants.ApplySwitched(root, distinct...)
	must(t, err)
	return overlay
}
