//go:build unix

package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	playground "github.com/quorumlock/quorumlock/chaos/play"
	"github.com/quorumlock/quorumlock/chaos/report"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestReplayPrintsTheRunOfThePlayground(t *testing.T) {
	const plan = "redlock/3 any writes counter 3x1x80ms 138 1@write:pause,600ms 2@50ms:drop,C,100ms"
	var printed strings.Builder
	cmd := replayCommand()
	cmd.SetArgs([]string{plan})
	cmd.SetOut(&printed)
	testenv.NoError(t, cmd.Execute())
	shown, err := playground.Open(playground.PlanAddress(plan))
	testenv.NoError(t, err)
	if shown.Story != printed.String() {
		t.Errorf("the playground has\n%s\nand replay prints\n%s", shown.Story, &printed)
	}
}

func TestReportWithoutGoSaysHowToGetThePlayground(t *testing.T) {
	t.Setenv(playgroundVar, "")
	t.Setenv("PATH", "")
	path := filepath.Join(t.TempDir(), pageFile)
	testenv.NoError(t, saveReport(t.Context(), io.Discard, path, report.Results{}, nil))
	page, err := os.ReadFile(path)
	testenv.NoError(t, err)
	assertContainsAll(t, string(page), "make play")
	assertExit(t, failed, "play", "--out", t.TempDir())
}
