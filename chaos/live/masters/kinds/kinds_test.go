//go:build long

package kinds_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/live/masters/kinds"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

var (
	must    = testenv.NoError
	mustBe  = testenv.ErrorIs
	mustSay = testenv.ErrorContains
)

// withServer makes a redis-server that prints a version the only program on PATH.
func withServer(t *testing.T, prints string) {
	t.Helper()
	bin := t.TempDir()
	script := "#!/bin/sh\necho '" + prints + "'\n"
	must(t, os.WriteFile(filepath.Join(bin, "redis-server"), []byte(script), 0o700))
	t.Setenv(testenv.ServerVar, "")
	t.Setenv("PATH", bin)
	withoutDocker(t)
}

// withoutDocker makes the Docker engine unreachable.
func withoutDocker(t *testing.T) {
	t.Helper()
	t.Setenv("DOCKER_HOST", "unix://"+filepath.Join(t.TempDir(), "none"))
}

// assertChoice checks the kind that a flag chooses, and that the reason matches a pattern.
func assertChoice(t *testing.T, flag string, want masters.Kind, pattern string) {
	t.Helper()
	if kind, reason, err := kinds.Choose(t.Context(), flag); kind != want || !regexp.MustCompile(pattern).MatchString(reason) {
		t.Errorf("chose %v because %q: %v", kind, reason, err)
	}
}

func TestChooseAutoPrefersRedisServerToEmbedded(t *testing.T) {
	t.Setenv(testenv.ServerVar, testenv.RedisServer(t))
	t.Setenv("PATH", t.TempDir())
	withoutDocker(t)
	assertChoice(t, "auto", masters.Process, `^redis-server .*\. Reason: cannot reach a Docker engine$`)
}

func TestChooseAutoReportsWhatIsMissing(t *testing.T) {
	t.Setenv(testenv.ServerVar, "")
	t.Setenv("PATH", t.TempDir())
	withoutDocker(t)
	const want = `^embedded masters \(miniredis, in this process\)\. Reason: cannot reach a Docker engine; no redis-server on PATH$`
	assertChoice(t, "auto", embedded.Kind, want)
}

func TestChooseRefusesOldServers(t *testing.T) {
	withServer(t, "Redis server v=6.0.16 sha=00000000:0 malloc=jemalloc-5.2.1 bits=64 build=a3fdef44459b3ad6")
	assertChoice(t, "auto", embedded.Kind, "; redis-server 6.0.16 at ")
	_, _, err := kinds.Choose(t.Context(), "process")
	mustBe(t, err, masters.ErrUnsupported)
	mustSay(t, err, "is too old; the minimum is 6.2")
	if strings.Contains(err.Error(), "\n") {
		t.Errorf("more than one line: %v", err)
	}
}

func TestChooseAcceptsSupportedServerVersions(t *testing.T) {
	for _, prints := range []string{
		"Redis server v=6.2.0 sha=0",
		"Redis server v=10.0.1 sha=0",
		"Valkey server v=8.0.1 sha=0",
		"Redis server v=7.9-rc1 sha=0",
	} {
		withServer(t, prints)
		assertChoice(t, "process", masters.Process, "-server ")
	}
}

func TestChooseRefusesAServerWithoutAVersion(t *testing.T) {
	withServer(t, "hello")
	_, _, err := kinds.Choose(t.Context(), "process")
	mustBe(t, err, masters.ErrUnsupported)
}

func TestChooseTakesAKindByName(t *testing.T) {
	assertChoice(t, "embedded", embedded.Kind, "miniredis")
	t.Setenv(testenv.ServerVar, "")
	t.Setenv("PATH", t.TempDir())
	_, _, err := kinds.Choose(t.Context(), "process")
	mustBe(t, err, masters.ErrUnsupported)
	_, _, err = kinds.Choose(t.Context(), "nonsense")
	mustSay(t, err, `"nonsense"`)
}

func TestChooseValidatesURLsWithoutShowingPasswords(t *testing.T) {
	urls := masterstest.StartExistingOf(t, masterstest.ProcessOrEmbedded(t), 5)
	list := strings.Join(urls, ",")
	kind, reason, err := kinds.Choose(testenv.Bounded(t), `"`+strings.Join(urls, `", "`)+`",`)
	must(t, err)
	if kind.String() != "existing" || strings.Contains(reason, masterstest.Password) {
		t.Errorf("chose %v because %q", kind, reason)
	}
	for _, want := range []string{
		list + "," + list,                           // too many
		list[:len(list)-1] + "x",                    // not a database
		strings.Join(urls[:4], ",") + "," + urls[0], // one master twice
		strings.Replace(list, "redis:", "rediss:", 1),
		strings.Replace(list, masterstest.Password, masterstest.Password+"2", 1),
		strings.Replace(list, "127.0.0.1:", "127.0.0.1:x", 1),
		list + ",http://:" + masterstest.Password + "@localhost",
	} {
		_, _, err := kinds.Choose(testenv.Bounded(t), want)
		if err == nil {
			t.Errorf("%s is accepted", want)
		} else if strings.Contains(err.Error(), masterstest.Password) {
			t.Errorf("the error shows the password: %v", err)
		}
	}
}
