package report

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
)

// A report shows the command to its reader, and the command refuses the stored names.
func TestLoadTranslatesStoredNamesInKeysAndCommands(t *testing.T) {
	const record = `{"scheme": "none", "fault": "none", "guard": "all", "replay": "make search SCHEME=none FAULT=none GUARD=all"}`
	wantKey := Key{Scheme: "no-lock", Fault: "no-fault", Guard: chaos.GuardReadsWrites}
	const wantCommand = "make search SCHEME=no-lock FAULT=no-fault GUARD=reads+writes"
	resultsPath, storiesPath := filepath.Join(t.TempDir(), "results.json"), filepath.Join(t.TempDir(), "stories.json")
	require.NoError(t, os.WriteFile(resultsPath, []byte(`{"cells": [`+record+`]}`), 0o600))
	require.NoError(t, os.WriteFile(storiesPath, []byte(`[`+record+`]`), 0o600))

	results, err := Load(resultsPath)
	require.NoError(t, err)
	stories, err := LoadStories(storiesPath)
	require.NoError(t, err)

	require.Len(t, results.Cells, 1)
	assert.Equal(t, wantKey, results.Cells[0].Key())
	assert.Equal(t, wantCommand, results.Cells[0].Replay)
	assert.Equal(t, []Story{{Key: wantKey, Replay: wantCommand}}, stories)
}

func TestUpgradeReplaysAStoredBreakOfFencingWithBareTokens(t *testing.T) {
	const plan = "redlock lost-memory-and-clock reads+writes counter 2x1 7"
	c := Cell{
		World: Sim, Scheme: fiveMasters, Fault: lostMemoryAndClock, Guard: chaos.GuardReadsWrites,
		Expected: chaos.Breaks, Verdict: chaos.Breaks, Plan: plan, Replay: "make replay PLAN='" + plan + "'",
	}

	c.upgrade()
	c.upgrade() // as when upgraded results are saved and loaded again

	assert.Equal(t, plan+" bare", c.Plan)
	assert.Equal(t, "make replay PLAN='"+plan+" bare'", c.Replay)
}
