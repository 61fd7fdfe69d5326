//go:build unix

package main

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// mergeOutput lets a test read the messages of a process while it runs.
func mergeOutput(cmd *exec.Cmd) { cmd.Stderr = cmd.Stdout }

func TestLeadNamesAKeyWithoutAnExpiryAndGoesOn(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 1)
	c.do("SET k theirs")
	p := startWith(t, mergeOutput, c.env(), "lead", "--key=k", "true")
	if line, _ := p.next(); !strings.Contains(line, `lock "k" is stuck: its key has no expiry`) {
		t.Errorf("the first line is %q", line)
	}
	c.do("DEL k")
	p.wait().want(t, 0)
}

func TestRunSaysIfItCannotKnowTheAgeOfALock(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 1)
	skip := func(flags ...string) result {
		return execute(c.env(), append(append([]string{"run", "--key=k", "--skip-if-held"}, flags...), "false")...)
	}
	c.do("SET k theirs EX 600")
	skip("--stuck-after=1h").want(t, 0, "warning", "may be stuck", "another library")

	c.do("DEL k")
	c.acquire("k", redlock.WithOwner("web"))
	c.do("DEL {k}:fence")
	skip().want(t, 0, "warning", "may be stuck", "since when web has had it")
	skip("--stuck-after=1h").want(t, exitNotGranted, "may be stuck")

	c.do(fmt.Sprint("SET {k}:fence ", time.Now().Add(time.Hour).UnixMicro()))
	skip("--stuck-after=1h").want(t, 0, "warning", "may be stuck")
}
