//go:build unix

package main

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/external"
	"github.com/quorumlock/quorumlock/chaos/live/cluster"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestRunNamesTheErrorOfALockProgram(t *testing.T) {
	for command, want := range map[string]string{
		"no-such-program":                            "no-such-program",
		"sh -c 'echo the reason >&2; exit 1'":        "the reason",
		"sh -c 'read request; echo hello; sleep 60'": "hello",
	} {
		sel := selection{nodes: "embedded", scenario: "gc-pause", resource: inMemory, out: t.TempDir(), locks: []string{"mine=" + command}}
		err := play(testenv.Bounded(t), io.Discard, sel)
		if !errors.Is(err, external.ErrProgram) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", command, err)
		}
	}
}

func TestOutputReplacesControlCharacters(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "output"))
	testenv.NoError(t, err)
	defer file.Close()
	_, err = io.WriteString(output{file: file}, inPlace+"a\x1b[2J\r\n")
	testenv.NoError(t, err)
	if got, err := os.ReadFile(file.Name()); string(got) != inPlace+"a\ufffd[2J\ufffd\n" {
		t.Errorf("%q, %v", got, err)
	}
}

func TestParseLocksQuotesTheOptionOfALock(t *testing.T) {
	const flag = `mine=sh -c 'python3 "my lock.py"'`
	locks, err := parseLocks([]string{flag})
	testenv.NoError(t, err)
	got, err := exec.CommandContext(t.Context(), "sh", "-c", locks[0].option+`; printf %s "$LOCK"`).Output()
	if err != nil || string(got) != flag {
		t.Errorf("%s gives %s, %v", locks[0].option, got, err)
	}
}

func TestListPeersOmitsLocksThatCannotRun(t *testing.T) {
	program := filepath.Join(t.TempDir(), "peers")
	script := `#!/bin/sh
echo '{"name":"one","servers":"redis"}'
echo '{"name":"two","servers":"redis","unavailable":"no java"}'
`
	testenv.NoError(t, os.WriteFile(program, []byte(script), 0o700))
	var said strings.Builder
	locks, missing, err := listPeers(t.Context(), &said, program, "all")
	if err != nil || len(locks) != 1 || locks[0].Name != "one" || !slices.Equal(missing, []string{"two (no java)"}) || !strings.Contains(said.String(), "no java") {
		t.Errorf("%+v, %q, %v: %s", locks, missing, err, said.String())
	}
	for _, want := range []string{"two", "three"} {
		if _, _, err := listPeers(t.Context(), &said, program, want); err == nil {
			t.Errorf("no error for the lock %s", want)
		}
	}
}

func TestJoinAddsOnlyGuardsThatALockCanUse(t *testing.T) {
	onRedis, onOthers := externalLock{like: onFiveMasters}, externalLock{like: onFiveMasters, clusters: new(cluster.Pool)}
	withTokens := onOthers
	withTokens.tokens = true
	for _, test := range []struct {
		lock      externalLock
		anySystem bool
		compared  bool // redlock plays the scenario
		want      []chaos.Guard
	}{
		{onRedis, false, false, nil},
		{onRedis, false, true, []chaos.Guard{chaos.NoGuard, chaos.GuardCAS}},
		{onOthers, false, true, nil},
		{onOthers, true, false, []chaos.Guard{chaos.NoGuard}},
		{onOthers, true, true, []chaos.Guard{chaos.NoGuard, chaos.GuardCAS}},
		{withTokens, true, true, chaos.Guards()},
	} {
		s := chaos.Scenario{AnySystem: test.anySystem, Expect: map[string]chaos.Expectation{}}
		if test.compared {
			s.Expect["redlock"] = chaos.GuardsHold()
		}
		test.lock.Name = "mine"
		if got := test.lock.join(s).Guards("mine"); !slices.Equal(got, test.want) {
			t.Errorf("%+v: %v", test, got)
		}
	}
}
