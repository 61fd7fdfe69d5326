//go:build long && unix

package cli

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos/internal/external/testlock"
	"github.com/quorumlock/quorumlock/chaos/internal/suite"
)

// A program whose reply is stuck in its output buffer looks like one that hangs.
func TestRunSuggestsFlushingIfAProgramNeverReplies(t *testing.T) {
	t.Parallel() // it only waits
	options := suite.Options{Scenario: "gc-pause", Locks: []string{`mine=sh -c 'while read request; do :; done'`}}

	err := runSuite(t.Context(), io.Discard, runFlags{nodes: "embedded", out: t.TempDir(), Options: options})

	assert.ErrorContains(t, err, "flushes its standard output")
}

func TestRunRepeatsAScenarioIfAProgramIsSlowToStart(t *testing.T) {
	t.Parallel() // it mostly waits
	dir := t.TempDir()
	out := hangOnceAtScenario{marker: filepath.Join(dir, "hang")}
	command := fmt.Sprintf(`sh -c 'if rm %q 2>/dev/null; then while read r; do :; done; fi; exec "$@"' sh %s`,
		out.marker, testlock.Command(1, ""))
	options := suite.Options{
		Scenario: "gc-pause", Scheme: "mine", Guard: "no-guard", Resource: "memory", Locks: []string{"mine=" + command},
	}

	err := runSuite(t.Context(), &out, runFlags{nodes: "embedded", out: dir, Options: options})

	assert.NoError(t, err)
	assertContainsAll(t, out.text.String(), "too slow to start", "=> breaks")
	assert.NotContains(t, out.text.String(), "flush")
}

// hangOnceAtScenario collects a run's output, and creates the marker file when the scenario begins.
type hangOnceAtScenario struct {
	marker string
	text   strings.Builder
}

func (h *hangOnceAtScenario) Write(p []byte) (int, error) {
	if strings.Contains(string(p), "] scenario gc-pause") {
		if err := os.WriteFile(h.marker, nil, 0o644); err != nil {
			return 0, err
		}
	}
	return h.text.Write(p)
}
