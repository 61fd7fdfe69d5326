//go:build long && !race

package mutants_test

import (
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/mutants"
)

const simtest = root + "/redlock/internal/simtest"

// A judge is one of simtest's checkers. Its mutant shows that it can fail.
func TestEachJudgeHasAMutant(t *testing.T) {
	source, err := os.ReadFile(simtest + "/internal/verify/checkers.go")
	require.NoError(t, err)
	declarations := regexp.MustCompile(`newChecker\("(.*?)"`).FindAllStringSubmatch(string(source), -1)
	require.NotEmpty(t, declarations, "found no calls of newChecker")

	var covered []string
	for _, m := range mutants.ForJudges() {
		covered = append(covered, m.Caught)
	}

	for _, declaration := range declarations {
		judge := declaration[1]
		assert.Contains(t, covered, judge, "judges.txt needs a mutant for this judge")
	}
}
