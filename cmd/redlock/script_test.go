//go:build unix

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func programWith(t *testing.T, text string) string {
	path := fileWith(t, text)
	must(t, os.Chmod(path, 0o700))
	return path
}

func TestCommandsRunAScriptWithoutAnInterpreterLine(t *testing.T) {
	c := startMasters(t, 1)
	const body = `read line; echo "$line $# $1 ${REDLOCK_TOKEN:+token}"; exit $2` + "\n"
	const output = "input 2 a b token\n"
	for _, text := range []string{body, "# März\r\n" + body, "\n#!/bin/false\n" + body, "#!\n" + body, body + "\x00archive"} {
		script := programWith(t, text)
		for _, command := range []string{"run", "lead"} {
			if got := execute(c.env(), command, "--key=k", longTTL, script, "a b", "7"); got != (result{7, output, ""}) {
				t.Errorf("%s of %q: %v", command, text, got)
			}
		}
		path := filepath.Join(t.TempDir(), "report")
		execute(withToken("1"), "write", path, "--", script, "a b", "0").assertExit(t, 0)
		execute(withToken("1"), "write", path, "--", script, "other", "7").assertExit(t, 7, script+" exited with status 7")
		assertFile(t, path, output)
	}
}

func TestCommandsGiveNoBinaryToTheShell(t *testing.T) {
	c := startMasters(t, 1)
	for name, head := range map[string]string{
		"Linux":   "\x7fELF\x02\x01\x01" + strings.Repeat("\x00", 57),
		"macOS":   "\xcf\xfa\xed\xfe\x0c\x00\x00\x01",
		"Windows": "MZ\x90\x00",
	} {
		binary := programWith(t, head+"\necho started\n")
		for _, args := range [][]string{{"run", "--key=k", longTTL}, {"lead", "--key=k", longTTL}, {"write", binary + ".out"}} {
			got := execute(append(c.env(), withToken("1")...), append(args, "--", binary)...)
			if got.assertExit(t, exitNotExecutable, binary+" cannot be executed"); got.stdout != "" {
				t.Errorf("%s of a binary for %s: %v", args[0], name, got)
			}
		}
	}
}
