package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
)

// The shell starts redlock write with SIGINT ignored, so the input always ends before a signal ends redlock write.
func TestWriteKeepsTheFileAfterASignalToItsJob(t *testing.T) {
	c := startMasters(t, 1)
	for name, script := range map[string]string{
		"pipe":    `"$0" child:polite | { trap '' INT; "$0" write report; }`,
		"command": `trap '' INT; "$0" write report -- sh -c '"$0" child:polite; true' "$0"`,
	} {
		t.Run(name, func(t *testing.T) {
			folder := t.TempDir()
			must(t, os.WriteFile(filepath.Join(folder, "report"), []byte("old"), 0o644))
			p := startRedlockWith(t, func(cmd *exec.Cmd) { cmd.Dir = folder }, c.env(), "run", "--key", name, longTTL, "--",
				"sh", "-c", "trap : INT; "+script, testBinary(t))
			eventually(t, "the draft has the first line", func() bool {
				drafts, _ := filepath.Glob(filepath.Join(folder, ".report.fence", "*.draft-*"))
				text, _ := os.ReadFile(append(drafts, "")[0])
				return string(text) == "started\n"
			})
			p.signal(syscall.SIGINT)
			p.wait().assertExit(t, exitFileError, "a signal interrupted the job")
			assertFile(t, filepath.Join(folder, "report"), "old")
		})
	}
}

func TestJobCanSaveItsStateAfterASignal(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state")
	p := startRedlock(t, startMasters(t, 1).env(), "run", "--key", "state", longTTL, "--", "sh", "-c",
		`trap 'echo saved | "$0" write "$1"; exit' TERM; echo started; while :; do sleep 0.05; done`, testBinary(t), path)
	p.requireLine("started")
	p.signal(syscall.SIGTERM)
	p.wait()
	assertFile(t, path, "saved\n")
}
