//go:build full

package model

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// The models decide with the production code, so a bug in package vote must produce a counterexample.
func TestFullModelsFindBugsInVote(t *testing.T) {
	bugs := []struct {
		name         string
		test         string // the test that must fail
		file         string // relative to package vote
		right, wrong string // the original code and its replacement
	}{
		{
			name:  "a lost key extends",
			test:  "TestLeaseHasOneHolder",
			file:  "outcome.go",
			right: "case b.Won():",
			wrong: "case b.Free():",
		},
		{
			name:  "unequal counters are a token",
			test:  "TestTokensAreUniqueAndOrdered",
			file:  "token.go",
			right: "c.differ = true",
			wrong: "",
		},
		{
			name:  "a lost key extends, beside a faulty master",
			test:  "TestLeaseHasOneHolderDespiteFaultyMasters",
			file:  "outcome.go",
			right: "case b.Won():",
			wrong: "case b.Free():",
		},
		{
			name:  "a faulty master's counter is the token",
			test:  "TestTokensStayOrderedDespiteFaultyMasters",
			file:  "token.go",
			right: "c.differ = true",
			wrong: "",
		},
		{
			name:  "any slot counts",
			test:  "TestSlotsHaveOneHolderEach",
			file:  "slots.go",
			right: "r.Survey.Offered != slot ||",
			wrong: "",
		},
		{
			name:  "a reader does not confirm",
			test:  "TestSharedTokensAreOrdered",
			file:  "readers.go",
			right: "Action: Confirm",
			wrong: "Action: Accept",
		},
		{
			name:  "a minority skips",
			test:  "TestSkipKeepsTokensOrdered",
			file:  "skip.go",
			right: "!b.Won()",
			wrong: "b.Yes() == 0",
		},
		{
			name:  "the uptime is exact",
			test:  "TestRejoinDelayKeepsOneHolder",
			file:  "../../../internal/rejoin/rejoin.go",
			right: ") + time.Second",
			wrong: ")",
		},
	}
	testenv.DependsOnPackages(t, ".", "-test", "-tags", "long", ".")
	for _, bug := range bugs {
		t.Run(bug.name, func(t *testing.T) {
			overlay := overlayWithBug(t, bug.file, bug.right, bug.wrong)
			cmd := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-tags", "long", "-overlay", overlay, "-run", bug.test)

			out, _ := cmd.CombinedOutput() // expected to fail

			assert.Contains(t, string(out), "a counterexample:", "output of %s", bug.test)
		})
	}
}

// overlayWithBug returns the path of a compiler overlay that replaces right with wrong in a file of
// package vote.
func overlayWithBug(t *testing.T, file, right, wrong string) (overlay string) {
	t.Helper()
	path := filepath.Join("../vote", file)
	source, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, 1, strings.Count(string(source), right), "occurrences of %q in %s", right, path)

	dir := t.TempDir()
	changed := filepath.Join(dir, filepath.Base(file))
	buggy := strings.Replace(string(source), right, wrong, 1)
	require.NoError(t, os.WriteFile(changed, []byte(buggy), 0o644))

	overlay = filepath.Join(dir, "overlay.json")
	index, err := json.Marshal(map[string]any{"Replace": map[string]string{path: changed}})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(overlay, index, 0o644))
	return overlay
}
