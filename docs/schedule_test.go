//go:build unix

package docs_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

// All machines must derive the same ID for the daily 03:00 run, even if they start it early or late.
func TestScriptForCronPutsTheScheduledTimeInTheID(t *testing.T) {
	const day = 24 * time.Hour
	// The guide's script computes RUN_ID from the current time, and passes it to redlock in the environment.
	script := readPage(t, "docs/guide/command.md").Section("If a repeat does harm").Blocks("sh")[0]
	due := time.Date(2026, time.March, 29, 3, 0, 0, 0, time.UTC)

	// The script finds only two programs: a date that the test sets, and a redlock that prints the ID.
	stubs := t.TempDir()
	programs := map[string]string{"date": `echo "$NOW"`, "redlock": `echo "$RUN_ID"`}
	for name, body := range programs {
		require.NoError(t, os.WriteFile(filepath.Join(stubs, name), []byte("#!/bin/sh\n"+body+"\n"), 0o700))
	}

	tests := map[string]struct {
		delay time.Duration
		want  time.Time
	}{
		"on time":        {want: due},
		"early":          {delay: -10 * time.Second, want: due},
		"after midnight": {delay: 23 * time.Hour, want: due},
		"the next run":   {delay: day, want: due.Add(day)},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			shell := exec.CommandContext(testenv.Bounded(t), "sh", "-c", script)
			shell.Env = []string{"PATH=" + stubs, fmt.Sprint("NOW=", due.Add(test.delay).Unix())}

			got, err := shell.CombinedOutput()

			require.NoError(t, err)
			assert.Equal(t, fmt.Sprintf("report@%d\n", test.want.Unix()), string(got))
		})
	}
}
