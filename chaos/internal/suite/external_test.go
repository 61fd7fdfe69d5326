//go:build unix

package suite

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/live/cluster"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
	"github.com/quorumlock/quorumlock/internal/servers/cmdline"
)

func TestParseLocksQuotesTheOptionForAShell(t *testing.T) {
	const flag = `mine=sh -c 'python3 "my lock.py"'`
	locks, err := parseLocks([]string{flag})
	require.NoError(t, err)

	// The option has the form LOCK=..., so a shell must read the original value back from it.
	got, err := exec.CommandContext(t.Context(), "sh", "-c", locks[0].option+`; printf %s "$LOCK"`).Output()

	require.NoError(t, err, "option: %s", locks[0].option)
	assert.Equal(t, flag, string(got), "option: %s", locks[0].option)
}

func TestParseLocksExplainsTheNameOfABuiltInLock(t *testing.T) {
	tests := []struct {
		name    string
		flag    string
		wantErr string
	}{
		{name: "a built-in lock", flag: "redlock", wantErr: "SCHEME=redlock or --scheme redlock."},
		{name: "with a number of masters", flag: "redlock/3", wantErr: "SCHEME=redlock/3 "},
		{name: "an alias", flag: "one-redis", wantErr: "SCHEME=redlock-one "},
		{name: "a program with that name", flag: "python3 redlock.py", wantErr: "the lock name redlock is already taken"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			_, err := parseLocks([]string{tt.flag})

			assert.ErrorContains(t, err, tt.wantErr)
		})
	}
}

// one-redis is an alias of a built-in lock, but a program of that name on the PATH takes precedence.
func TestParseLocksAcceptsAProgramNamedLikeAnAlias(t *testing.T) {
	folder := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(folder, "one-redis"), nil, 0o755))
	t.Setenv("PATH", folder)

	_, err := parseLocks([]string{"one-redis"})

	require.NoError(t, err)
}

// join adds an external lock to a scenario, with the guards of the built-in lock that it is like, here
// Redlock. A lock without tokens cannot use the fencing guards, and a lock on another system, such as
// etcd, cannot run the scenarios that depend on Redis.
func TestJoinAddsOnlyGuardsThatALockCanUse(t *testing.T) {
	onRedis := externalLock{like: onFiveMasters}
	onOtherSystem := externalLock{like: onFiveMasters, clusters: new(cluster.Pool)} // has its own servers
	withTokens := onOtherSystem
	withTokens.tokens = true

	tests := []struct {
		name       string
		lock       externalLock
		anySystem  bool // the scenario does not depend on Redis
		hasRedlock bool // the scenario includes the built-in Redlock
		want       []chaos.Guard
	}{
		{name: "Redis lock, scenario without Redlock", lock: onRedis, want: nil},
		{
			name:       "Redis lock, scenario with Redlock",
			lock:       onRedis,
			hasRedlock: true,
			want:       []chaos.Guard{chaos.NoGuard, chaos.GuardCAS},
		},
		{name: "other system, scenario for Redis only", lock: onOtherSystem, hasRedlock: true, want: nil},
		{
			name:      "other system, scenario without Redlock",
			lock:      onOtherSystem,
			anySystem: true,
			want:      []chaos.Guard{chaos.NoGuard},
		},
		{
			name:       "other system, scenario with Redlock",
			lock:       onOtherSystem,
			anySystem:  true,
			hasRedlock: true,
			want:       []chaos.Guard{chaos.NoGuard, chaos.GuardCAS},
		},
		{name: "other system with tokens", lock: withTokens, anySystem: true, hasRedlock: true, want: chaos.Guards()},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			scenario := chaos.Scenario{AnySystem: tt.anySystem, Expect: map[string]chaos.Expectation{}}
			if tt.hasRedlock {
				scenario.Expect["redlock"] = chaos.GuardsHold()
			}
			lock := tt.lock
			lock.Name = "mine"

			guards := lock.join(scenario).Guards("mine")

			if tt.want == nil {
				assert.Empty(t, guards)
			} else {
				assert.Equal(t, tt.want, guards)
			}
		})
	}
}

func TestJoinAddsOtherSystemsToTheScenarioThatDefeatsWriteOnlyFencing(t *testing.T) {
	s, err := scenarios.ByName("gc-pause-before-write-of-2")
	require.NoError(t, err)
	etcd := externalLock{
		Name:     "etcd",
		like:     onFiveMasters,
		clusters: new(cluster.Pool),
		tokens:   true,
	}

	joined := etcd.join(s)

	assert.Equal(t, chaos.Guards(), joined.Guards("etcd"))
	assert.True(t, joined.EndsLease, "the scenario must declare that it needs a lease to expire")
}

func TestReplayCommandSelectsTheSameLock(t *testing.T) {
	for flag, name := range map[string]string{
		"python3 MyLock.py": "MyLock", "java Redlock": "Redlock", "go run .": "mine", "./lock --root /": "mine",
		"PYTHONPATH=. python3 x.py": "x", "a=./b": "a",
	} {
		locks, err := parseLocks([]string{flag})
		require.NoError(t, err)

		selected, err := selection{Scheme: name, external: locks}.selected()

		require.NoError(t, err)
		assert.Equal(t, name, selected[0].Name)
		assert.Equal(t, cmdline.Setting("LOCK", flag), locks[0].option)
	}
}
