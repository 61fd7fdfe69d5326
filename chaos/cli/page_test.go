//go:build unix

package cli

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos/internal/suite"
)

func TestRunLeavesThePictureOnlyIfItRanThePauseWithFencing(t *testing.T) {
	out := t.TempDir()
	picture := filepath.Join(out, partialFolder, pictureFile)
	runPause := func(guard string) {
		options := suite.Options{Scenario: "gc-pause", Scheme: "redlock", Guard: guard, Resource: "memory"}
		mustRunSuite(t, runFlags{nodes: "embedded", out: out, Options: options})
	}

	runPause("fencing")
	assert.Contains(t, readFile(t, picture), "token 1 is smaller than 2")

	runPause("no-guard")
	assert.NoFileExists(t, picture)
}
