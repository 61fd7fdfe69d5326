//go:build unix

package main

import (
	"bytes"
	"encoding/json"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/peers/locks"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestListNamesTheVersionOfEachLibrary(t *testing.T) {
	out, err := exec.Command("go", "run", ".", "list").Output() // a test binary does not know the versions
	must(t, err)
	withVersion := regexp.MustCompile(` v\d+\.\d+\.\d+$`)
	for lines := json.NewDecoder(bytes.NewReader(out)); lines.More(); {
		var kind locks.Kind
		must(t, lines.Decode(&kind))
		if strings.Contains(kind.About, "/") && !withVersion.MatchString(kind.About) {
			t.Errorf("%s: %q has no version", kind.Name, kind.About)
		}
	}
}

func TestLockProgramExcludesOtherClients(t *testing.T) {
	systems := map[string]func() (addrs []string){} // by name; the locks of a system share its servers
	for _, kind := range locks.All() {
		if systems[kind.Servers] == nil {
			systems[kind.Servers] = sync.OnceValue(func() []string { return startServers(t, kind) })
		}
		t.Run(kind.Name, func(t *testing.T) {
			t.Parallel()
			needServers(t, kind)
			addrs := systems[kind.Servers]()
			testLock(t, kind.Token, addrs, func() *program { return startPeers(t, "lock", kind.Name) })
		})
	}
	t.Run("example", func(t *testing.T) {
		t.Parallel()
		testenv.RedisServer(t)
		addrs := systems["redis"]()
		example := filepath.Join(t.TempDir(), "example")
		if out, err := exec.Command("go", "build", "-o", example, "./example").CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		testLock(t, false, addrs, func() *program { return startCommand(t, exec.Command(example)) })
	})
}

// testLock checks a lock with two clients.
func testLock(t *testing.T, hasTokens bool, addrs []string, startClient func() *program) {
	one, two := startClient(), startClient()

	one.open(t.Name()+"-released", time.Minute, addrs)
	two.open(t.Name()+"-released", time.Minute, addrs)
	first := one.awaitLock()
	if r := two.do("acquire"); r.Granted {
		t.Error("two clients have the lock")
	}
	one.do("extend")
	if r := one.do("remaining"); r.Remaining != nil && *r.Remaining <= 0 {
		t.Error("the lock is lost")
	}
	one.do("release")
	second := two.awaitLock()
	if hasTokens != (first.Token > 0) || hasTokens && second.Token <= first.Token {
		t.Errorf("token %d, then %d", first.Token, second.Token)
	}
	two.do("release")

	one.open(t.Name()+"-lost", time.Second, addrs)
	two.open(t.Name()+"-lost", time.Second, addrs)
	one.awaitLock()
	must(t, one.Kill(t.Context()))
	killed := time.Now()
	two.awaitLock()
	t.Logf("granted %v after the holder was killed", time.Since(killed).Round(time.Millisecond))
}
