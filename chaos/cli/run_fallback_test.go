//go:build long && unix

package cli

import (
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/chaos/internal/suite"
	"github.com/quorumlock/quorumlock/internal/servers/prereq"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// With --nodes auto, chaos falls back to whichever kind of masters works on the machine: "process" masters are
// real servers, and "embedded" masters are miniredis. If the user names a kind, chaos must not replace it.
// Stepping a real server's clock, as the scenario clock-jump does, also needs a C compiler.

// The empty apt-get script gives the machine a package manager for the advice to name.
func TestRunAdvisesOnlyWhatTheMachineLacks(t *testing.T) {
	t.Run("no server", func(t *testing.T) {
		onlyPrograms(t, map[string]string{"apt-get": ""})

		printed, _ := mustRunSuite(t, oneRun(t, "auto", "clock-jump", "redlock"))

		assertAdvice(t, printed, "no redis-server on PATH; cannot reach a Docker engine", prereq.Install(prereq.Redis))
	})

	t.Run("no compiler", func(t *testing.T) {
		onlyPrograms(t, map[string]string{"apt-get": "", "redis-server": realServer(t)})
		wantAdvice := prereq.Install(prereq.Compiler)
		if runtime.GOOS != "linux" {
			wantAdvice = "only on Linux"
		}

		printed, _ := mustRunSuite(t, oneRun(t, "auto", "clock-jump", "redlock"))

		assertAdvice(t, printed, "step a master's clock run on miniredis", wantAdvice)
	})
}

func TestRunAdvisesToStartAnInstalledEngine(t *testing.T) {
	onlyPrograms(t, map[string]string{"docker": ""})
	t.Setenv("DOCKER_HOST", "unix:///nonexistent/.colima/docker.sock")

	printed, _ := mustRunSuite(t, oneRun(t, "auto", "gc-pause", "redlock"))

	assertAdvice(t, printed, "Docker is installed, but not running", "run: colima start")
}

func TestRunAdvisesToInstallRedisAfterAFailedPull(t *testing.T) {
	const reason = `Get "https://registry.example/v2/": dial tcp: lookup registry.example on 127.0.0.53:53: no such host`
	onlyPrograms(t, map[string]string{"apt-get": ""})
	t.Setenv("DOCKER_HOST", startFailingEngine(t, reason))
	t.Setenv("QUORUMLOCK_PULL", "1")

	printed, _ := mustRunSuite(t, oneRun(t, "auto", "gc-pause", "redlock"))

	assertAdvice(t, printed, reason, prereq.Install(prereq.Redis))
}

func TestRunReplacesAServerThatCannotStartUnlessItIsNamed(t *testing.T) {
	const brokenServer = `
		if [ "$1" = --version ]; then
			echo Redis server v=7.4.0
		else
			echo wrong page size
			exit 1
		fi`
	onlyPrograms(t, map[string]string{"redis-server": brokenServer})

	printed, results := mustRunSuite(t, oneRun(t, "auto", "gc-pause", "redlock"))
	assert.Contains(t, printed, "masters: embedded")
	assertAdvice(t, printed, "redis-server 7.4.0 cannot start a master: wrong page size", "process")
	assertBreakOn(t, results, "embedded", sameKind)

	err := runSuite(testenv.Bounded(t), io.Discard, oneRun(t, "process", "gc-pause", "redlock"))
	assert.ErrorContains(t, err, "wrong page size")
}

func TestRunUsesValkeyIfRedisIsTooOldOrCannotStart(t *testing.T) {
	tests := []struct{ name, version string }{
		{name: "too old", version: "5.0.7"},
		{name: "cannot start", version: "7.4.0"}, // recent enough, but the script only prints its version
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			onlyPrograms(t, map[string]string{
				"redis-server":  "echo Redis server v=" + tt.version,
				"valkey-server": realServer(t),
			})

			printed, results := mustRunSuite(t, oneRun(t, "auto", "gc-pause", "redlock"))

			assert.Contains(t, printed, "masters: valkey-server")
			assertBreakOn(t, results, "process", sameKind)
		})
	}
}

func TestRunStepsClocksOnMiniredisIfRealMastersCannot(t *testing.T) {
	tests := []struct{ name, compiler string }{
		{name: "the compiler fails", compiler: "echo cannot find ld; exit 1"},
		{name: "the library is not loaded", compiler: "exit 0"}, // it leaves an empty file
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			onlyPrograms(t, map[string]string{"redis-server": realServer(t), "cc": tt.compiler})

			printed, results := mustRunSuite(t, oneRun(t, "auto", "clock-jump", "redlock"))

			assertContainsAll(t, printed,
				"WARNING: the scenarios that step a master's clock run on miniredis", "SCENARIOS on miniredis")
			assertBreakOn(t, results, "process", "embedded")
		})
	}
}

// There is no compiler, so the clocks cannot jump. A fallback to miniredis would produce a verdict, so the
// inconclusive status shows that chaos kept the real servers.
func TestRunKeepsNamedMastersThatCannotStepTheirClocks(t *testing.T) {
	onlyPrograms(t, map[string]string{"redis-server": realServer(t)})

	err := runSuite(testenv.Bounded(t), io.Discard, oneRun(t, "process", "clock-jump", "redlock"))

	require.ErrorIs(t, err, status(inconclusive))
}

func TestRunSkipsSentinelScenariosIfSentinelFailsToStart(t *testing.T) {
	const failAsSentinel = `
		if [ "$2" = --sentinel ]; then
			exit 1
		fi
	`
	onlyPrograms(t, map[string]string{"redis-server": failAsSentinel + realServer(t)})

	printed, _ := mustRunSuite(t, oneRun(t, "auto", "sentinel-failover", "single"))

	assertContainsAll(t, printed, "WARNING: the scenarios with Sentinel are skipped", "Not possible")
}

func TestRunSkipsReplicaScenariosIfTheReplicaFailsToStart(t *testing.T) {
	const failAsReplica = `
		case "$*" in
			*-replica-*) exit 1 ;;
		esac
	`
	onlyPrograms(t, map[string]string{"redis-server": failAsReplica + realServer(t)})

	printed, _ := mustRunSuite(t, oneRun(t, "auto", "failover", "redlock"))

	assertContainsAll(t, printed, "WARNING: the scenarios with a replica are skipped", "Not possible")
}

func TestRunSkipsABrokenPostgreSQLUnlessItWasRequested(t *testing.T) {
	onlyPrograms(t, map[string]string{"initdb": "exit 1", "postgres": "exit 1"})
	flags := oneRun(t, "embedded", "gc-pause", "redlock")
	flags.Resource = "" // all resources, including PostgreSQL and a file

	printed, _ := mustRunSuite(t, flags)
	assertContainsAll(t, printed, "WARNING: skipping the runs on PostgreSQL", "gc-pause/file")

	flags.Resource = "postgres"
	err := runSuite(testenv.Bounded(t), io.Discard, flags)
	assert.ErrorContains(t, err, "PostgreSQL")
}

func TestRunDefaultsToFiveJobsPerCPUUpToABound(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	var usual syscall.Rlimit
	require.NoError(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &usual))
	defer syscall.Setrlimit(syscall.RLIMIT_NOFILE, &usual)

	tests := []struct {
		name  string
		cpus  int
		files uint64
		want  string
	}{
		{name: "one CPU", cpus: 1, files: 1024, want: "5"},
		{name: "limited by open files", cpus: 64, files: 1024, want: "10"}, // 100 files per job
		{name: "three CPUs", cpus: 3, files: 4096, want: "15"},
		{name: "16 CPUs reach the bound", cpus: 16, files: 4096, want: "20"},
		{name: "64 CPUs stay at the bound", cpus: 64, files: 4096, want: "20"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: tt.files, Max: usual.Max})
			if err != nil {
				testenv.Missing(t, "a process cannot have "+strconv.FormatUint(tt.files, 10)+" open files")
			}
			runtime.GOMAXPROCS(tt.cpus)

			assert.Equal(t, tt.want, runCommand().Flag("jobs").DefValue)
		})
	}
}

// startFailingEngine starts a fake Docker engine whose pulls fail with this reason, and returns its DOCKER_HOST.
func startFailingEngine(t *testing.T, reason string) string {
	t.Helper()
	engine := http.NewServeMux() // has no image
	engine.HandleFunc("GET /version", func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"ApiVersion": "1.41"}`)
	})
	engine.HandleFunc("POST /images/create", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, reason, http.StatusInternalServerError)
	})

	dir, err := os.MkdirTemp("", "engine") // t.TempDir is too long for a socket on macOS
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	socket, err := net.Listen("unix", filepath.Join(dir, "socket"))
	require.NoError(t, err)
	server := &http.Server{Handler: engine}
	t.Cleanup(func() { server.Close() })
	go server.Serve(socket)
	return "unix://" + socket.Addr().String()
}

// realServer returns a script that runs this machine's server.
func realServer(t *testing.T) string { return `exec '` + testenv.RedisServer(t) + `' "$@"` }

// oneRun returns the flags that run a scenario with one lock, and without a guard.
func oneRun(t *testing.T, nodes, scenario, scheme string) runFlags {
	options := suite.Options{Scenario: scenario, Scheme: scheme, Guard: "no-guard", Resource: "memory"}
	return runFlags{nodes: nodes, out: t.TempDir(), Options: options}
}

// sameKind is what a cell records if it used the same kind of masters as the rest of the run.
const sameKind = ""

// assertBreakOn checks that the only cell broke, and which kinds of masters the run and the cell used.
// These scenarios are meant to break a lock without a guard, so a break shows that the masters worked.
func assertBreakOn(t *testing.T, results report.Results, runKind, cellKind string) {
	t.Helper()
	assert.Equal(t, runKind, results.Meta.Nodes)
	require.Len(t, results.Cells, 1)
	assert.Equal(t, chaos.Breaks, results.Cells[0].Verdict, "cell: %+v", results.Cells[0])
	assert.Equal(t, cellKind, results.Cells[0].Nodes)
}

// assertAdvice checks that a warning with the cause is followed by a line with the command, and that the output
// ends by repeating that line.
func assertAdvice(t *testing.T, printed, cause, command string) {
	t.Helper()
	lines := strings.Split(strings.TrimSpace(printed), "\n")
	i := slices.IndexFunc(lines, func(line string) bool {
		return strings.HasPrefix(line, "WARNING") && strings.Contains(line, cause)
	})
	require.NotEqual(t, -1, i, "no warning with %q in:\n%s", cause, printed)

	advice := lines[i+1]
	assert.Contains(t, advice, command, "output:\n%s", printed)
	assert.Equal(t, advice, lastLineOf(printed), "last line of:\n%s", printed)
}
