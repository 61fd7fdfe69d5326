//go:build outside || install

package install

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// go mod tidy gives an importer the checksums for the tests of each package that it uses, with every build tag.
func TestImportersGetNeitherDockerNorRunc(t *testing.T) {
	list := exec.Command("go", "list", "-deps", "-test", "-tags", "full,checkmutex", "./redlock/...", "./quorum/...", "./clock/...")
	list.Dir = "../../.."
	out, err := list.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "/redlock.test\n") {
		t.Fatalf("go list: %v\n%s", err, out)
	}
	if found := regexp.MustCompile(`(?m)^github\.com/(docker|moby|opencontainers|containerd|ory)/.*`).Find(out); found != nil {
		t.Errorf("a package for importers, or a test of it, imports %s", found)
	}
}
