//go:build unix

package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/odds"
	chaosreport "github.com/quorumlock/quorumlock/chaos/report"
)

// printedCommand returns the command as make odds prints it for these answers.
func printedCommand(t *testing.T, answers map[string]string) string {
	t.Helper()
	n, err := odds.Parse(answers)
	must(t, err)
	var text bytes.Buffer
	must(t, chaosreport.Results{Table: new(odds.Compute(n))}.TerminalOdds(&text))
	command := regexp.MustCompile(`(?m)^ +redlock (run|lead) (.*\\\n)*.*`).FindString(text.String())
	if command == "" {
		t.Fatalf("no command in:\n%s", &text)
	}
	return command
}

// assertRunsJob runs a command in a shell, and checks that it runs ./job once, under the lock, and prints nothing else.
func assertRunsJob(t *testing.T, command string) {
	t.Helper()
	dir := t.TempDir()
	must(t, os.Symlink(testBinary(t), filepath.Join(dir, "redlock")))
	must(t, os.WriteFile(filepath.Join(dir, "job"), []byte("#!/bin/sh\necho \"ran${REDLOCK_TOKEN:+ with a token}\"\n"), 0o700))
	shell := exec.CommandContext(bounded(t), "sh", "-c", command)
	shell.Dir, shell.Env = dir, append(os.Environ(), runAsRedlock+"=1", "PATH="+dir+":"+os.Getenv("PATH"))
	var stderr bytes.Buffer
	shell.Stderr = &stderr
	if out, err := shell.Output(); err != nil || string(out) != "ran with a token\n" || strings.Contains(stderr.String(), "warning") {
		t.Errorf("%s\n%v: %s%s", command, err, out, &stderr)
	}
}

func TestAdvisedCommandsRunAsPrinted(t *testing.T) {
	c := startServers(t, 5)
	_, s := startSentinel(t)
	addresses := []string{"s1:26379", s.Addr(), "s2:26379", s.Addr(), "s3:26379", s.Addr(), "mymaster", "main"}
	for i, m := range c.masters {
		addresses = append(addresses, fmt.Sprintf("redis%d:6379", i+1), m.Addr())
	}
	tried := map[string]bool{}
	for _, preset := range []string{"jobs", "cron", "leader", "records", "hot"} {
		for _, data := range []string{"no", "yes"} {
			for _, goOn := range []string{"", "no", "failover", "yes", "two"} {
				command := printedCommand(t, map[string]string{"preset": preset, "data": data, "go-on": goOn, "lease": "30s"})
				if !tried[command] {
					tried[command] = true
					ownKey := strings.Replace(command, " job ", fmt.Sprintf(" job%d ", len(tried)), 1) // an earlier lock may have a minimum hold
					assertRunsJob(t, withLongDial(strings.NewReplacer(addresses...).Replace(ownKey)))
				}
			}
		}
	}
}
