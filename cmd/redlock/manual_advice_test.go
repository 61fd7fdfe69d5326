//go:build unix

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// sentinelSection returns the part of the manual that sets up a Sentinel group.
func sentinelSection(t *testing.T) testenv.Page {
	t.Helper()
	return readPage(t, "docs/operate/one-redis.md").Section("Sentinel")
}

func TestManualGivesThePermissionsForTheLocksOfBench(t *testing.T) {
	keys := readPage(t, "docs/operate/masters.md").Section("Permissions").Code("~redlock-bench:")
	c := startServers(t, 1)
	c.do(unquote(strings.Replace(userOfTheManual(t), "~*", keys, 1)))
	execute(envWith(c.urls("locks:PASSWORD")...), "run", "--key=redlock-bench:1", longTTL, "true").assertExit(t, 0)
}

func TestDocumentedSentinelURLAuthenticatesAsTheDocumentedUser(t *testing.T) {
	url := sentinelSection(t).Find(`REDLOCK_MASTERS='(.*?)'\s+redlock doctor --password-file`)
	master, s := startSentinel(t)
	c := &cluster{t: t}
	c.masters = append(c.masters, master)
	c.do(unquote(userOfTheManual(t)))
	c.do("ACL SETUSER default resetpass >ADMIN_PASSWORD")
	user := sentinelSection(t).Find(`user (locks on \S+ \S+)`) // with the first right only
	masterstest.Do(t, s.Client(), masterstest.Words("ACL SETUSER "+user)...)
	file := filepath.Join(t.TempDir(), "password")
	must(t, os.WriteFile(file, []byte("PASSWORD\n"), 0o600))
	url = strings.NewReplacer("s1:26379", s.Addr(), "s2:26379", s.Addr(), "s3:26379", s.Addr(), "mymaster", "main").Replace(url)
	execute(envWith(url), "run", "--password-file", file, "--key=report", longTTL, "true").assertExit(t, 0)
}

func TestDocumentedLimitWorksWithTheDocumentedMinimumHold(t *testing.T) {
	cron := readPage(t, "docs/guide/command.md").Section("cron")
	flags := cron.Code("--limit ") + " " + cron.Section("How long to hold").Code("--min-hold ")
	c := startMasters(t, 1)
	for range 2 {
		execute(c.env(), strings.Fields("run --key=report --ttl=10m --skip-if-held "+flags+" true")...).assertExit(t, 0)
	}
}

func TestSkippedCronLineKeepsTheBackupOnlyInsideAShell(t *testing.T) {
	cron := readPage(t, "docs/guide/command.md").Section("cron")
	quoted := strings.TrimPrefix(cron.Code("-- sh -c "), "-- ")
	bare := strings.Trim(strings.TrimPrefix(quoted, "sh -c "), "'")
	for job, want := range map[string]string{quoted: "notify\ndump\n", bare: "notify\nnotify\n"} {
		dir := t.TempDir()
		must(t, os.Symlink(testBinary(t), filepath.Join(dir, "redlock")))
		for _, name := range []string{"dump", "notify"} {
			must(t, os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\necho "+name+"\n"), 0o700))
		}
		line := "redlock run --key backup --ttl 10m --min-hold 1h --skip-if-held -- " + job + "\n"
		shell := exec.CommandContext(bounded(t), "sh", "-ec", line+line+"gzip -dc backup.gz")
		shell.Dir = dir
		shell.Env = append(startMasters(t, 1).env(), runAsRedlock+"=1", "PATH="+dir+":"+os.Getenv("PATH"))
		var stderr strings.Builder
		shell.Stderr = &stderr
		if out, err := shell.Output(); err != nil || string(out) != want {
			t.Errorf("%s: the notices and the backup are %q, want %q: %v\n%s", job, out, want, err, &stderr)
		}
	}
}

func TestDoctorAcceptsTheMarkerAfterStrictMode(t *testing.T) {
	c := startServers(t, 3)
	eventually(t, "the servers have been up for a second", func() bool { return execute(c.env(), doctor...).status == exitHealthy })
	execute(c.env(), "init", "--first", "--longest-ttl=10ms").assertExit(t, 0)
	execute(c.env(), doctor...).assertExit(t, exitHealthy, "note: ", "otherwise change nothing")
}
