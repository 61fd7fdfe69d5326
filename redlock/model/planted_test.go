//go:build full

package model

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The models run the code that ships: with a bug in package vote, they find a counterexample.
func TestFullModelsFindBugsInVote(t *testing.T) {
	for _, bug := range []struct{ name, test, file, right, wrong string }{
		{"a lost key extends", "TestLeaseHasOneHolder", "outcome.go", "case b.Won():", "case b.Free():"},
		{"unequal counters are a token", "TestTokensAreUniqueAndOrdered", "token.go", "c.differ = true", ""},
		{"a lost key extends, beside a faulty master", "TestLeaseHasOneHolderDespiteFaultyMasters", "outcome.go", "case b.Won():", "case b.Free():"},
		{"a faulty master's counter is the token", "TestTokensStayOrderedDespiteFaultyMasters", "token.go", "c.differ = true", ""},
		{"any slot counts", "TestSlotsHaveOneHolderEach", "slots.go", "r.Survey.Offered != slot ||", ""},
		{"a reader does not confirm", "TestSharedTokensAreOrdered", "readers.go", "Action: Confirm", "Action: Accept"},
		{"a minority skips", "TestSkipKeepsBothGuarantees", "skip.go", "!b.Won()", "b.Yes() == 0"},
		{"the uptime is exact", "TestRejoinDelayKeepsOneHolder", "vote.go", ") + time.Second", ")"},
	} {
		t.Run(bug.name, func(t *testing.T) {
			overlay := overlayWithBug(t, bug.file, bug.right, bug.wrong)
			out, _ := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-overlay", overlay, "-run", bug.test).CombinedOutput()
			if !strings.Contains(string(out), "a counterexample:") {
				t.Errorf("%s finds no counterexample:\n%s", bug.test, out)
			}
		})
	}
}

// overlayWithBug returns an overlay for the compiler that changes a file of package vote.
func overlayWithBug(t *testing.T, file, right, wrong string) (overlay string) {
	path, dir := filepath.Join("../internal/vote", file), t.TempDir()
	source, err := os.ReadFile(path)
	if err != nil || strings.Count(string(source), right) != 1 {
		t.Fatalf("%s does not have %q once: %v", path, right, err)
	}
	changed, overlay := filepath.Join(dir, file), filepath.Join(dir, "overlay.json")
	index, err := json.Marshal(map[string]any{"Replace": map[string]string{path: changed}})
	source = []byte(strings.Replace(string(source), right, wrong, 1))
	if err := errors.Join(err, os.WriteFile(changed, source, 0o644), os.WriteFile(overlay, index, 0o644)); err != nil {
		t.Fatal(err)
	}
	return overlay
}
