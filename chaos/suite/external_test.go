//go:build unix

package suite

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live/cluster"
	"github.com/quorumlock/quorumlock/chaos/scenarios"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestParseLocksQuotesTheOptionOfALock(t *testing.T) {
	const flag = `mine=sh -c 'python3 "my lock.py"'`
	locks, err := parseLocks([]string{flag})
	testenv.NoError(t, err)
	got, err := exec.CommandContext(t.Context(), "sh", "-c", locks[0].option+`; printf %s "$LOCK"`).Output()
	if err != nil || string(got) != flag {
		t.Errorf("%s gives %s, %v", locks[0].option, got, err)
	}
}

func TestParseLocksExplainsTheNameOfABuiltInLock(t *testing.T) {
	for flag, want := range map[string]string{
		"redlock":            "SCHEME=redlock or --scheme redlock.",
		"redlock/3":          "SCHEME=redlock/3 ",
		"one-redis":          "SCHEME=redlock-one ",
		"python3 redlock.py": "the lock name redlock is already taken",
	} {
		_, err := parseLocks([]string{flag})

		testenv.ErrorContains(t, err, want)
	}
}

func TestParseLocksAcceptsAProgramNamedLikeAnAlias(t *testing.T) {
	folder := t.TempDir()
	testenv.NoError(t, os.WriteFile(filepath.Join(folder, "one-redis"), nil, 0o755))
	t.Setenv("PATH", folder)

	_, err := parseLocks([]string{"one-redis"})

	testenv.NoError(t, err)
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

func TestJoinAddsOtherSystemsToTheScenarioThatDefeatsWriteOnlyFencing(t *testing.T) {
	s, err := scenarios.ByName("gc-pause-before-write-of-2")
	testenv.NoError(t, err)
	etcd := externalLock{Scheme: chaos.Scheme{Name: "etcd"}, like: onFiveMasters, clusters: new(cluster.Pool), tokens: true}
	if s = etcd.join(s); !slices.Equal(s.Guards("etcd"), chaos.Guards()) || !s.EndsLease {
		t.Errorf("the guards are %v, and EndsLease is %v", s.Guards("etcd"), s.EndsLease)
	}
}
