//go:build unix

package main

import (
	"fmt"
	"os"
	"syscall"
	"testing"
)

// A writer is the command of a leader, see runWriter.
type writer struct {
	leader      *process
	term        int64
	pid, keeper int
}

// nextWriter waits until p leads.
func nextWriter(p *process) writer {
	p.t.Helper()
	w := writer{leader: p}
	line, _ := p.nextLine()
	if _, err := fmt.Sscan(line, &w.term, &w.pid, &w.keeper); err != nil {
		p.t.Fatalf("%q is not the first line of a writer: %v", line, err)
	}
	return w
}

// requireWrite makes the writer write, after it was stopped or not.
func (w writer) requireWrite(written, stale bool) {
	w.leader.t.Helper()
	must(w.leader.t, syscall.Kill(w.pid, syscall.SIGCONT))
	w.leader.requireLine(fmt.Sprint(written, stale))
}

func TestLeadReplacesALeaderThatIsStopped(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 5)
	lead := func(ttl string) *process {
		return startRedlock(t, c.env(), "lead", "--key", "k", ttl, "--", testBinary(t), "child:writer", c.masters[0].Addr())
	}
	a := lead(shortTTL)
	first := nextWriter(a)
	first.requireWrite(true, false)
	b := lead("--ttl=1m")

	a.signal(syscall.SIGSTOP)
	must(t, syscall.Kill(first.keeper, syscall.SIGSTOP))
	must(t, syscall.Kill(first.pid, syscall.SIGSTOP))
	second := nextWriter(b)
	second.requireWrite(true, false)
	first.requireWrite(false, true) // it continues before redlock can end it

	must(t, syscall.Kill(first.keeper, syscall.SIGCONT))
	a.signal(syscall.SIGCONT)
	eventually(t, "the first leader's command has ended", func() bool { return syscall.Kill(first.pid, 0) == syscall.ESRCH })
	second.requireWrite(true, false)
	b.signal(syscall.SIGTERM)
	b.wait().assertExit(t, 143)
	third := nextWriter(a)
	if first.term >= second.term || second.term >= third.term {
		t.Errorf("the terms are %d, %d and %d", first.term, second.term, third.term)
	}
	a.signal(syscall.SIGTERM)
	a.wait().assertExit(t, 143, "was lost before the command exited", "waiting to become the leader again")
}

func TestLeadStartsTheCommandAgainWhenTheMastersAreBack(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 5)
	p := startRedlock(t, c.env(), "lead", "--key", "k", shortTTL, "--", testBinary(t), "child:polite")
	p.requireLine("started")
	loseQuorum(c)
	p.requireLine("received terminated")
	for _, master := range []int{1, 2, 4} {
		must(t, c.masters[master].Restart(bounded(t)))
	}
	p.requireLine("started")
	p.signal(syscall.SIGINT)
	p.requireLine("received interrupt")
	p.wait().assertExit(t, 3, "connection refused", "waiting to become the leader again")
}

func TestLeadExitsWithItsCommand(t *testing.T) {
	c := startMasters(t, 3)
	for _, status := range []int{0, 7, exitLockLost} {
		execute(c.env(), "lead", "--key", "k", longTTL, "--", "sh", "-c", fmt.Sprint("exit ", status)).assertExit(t, status)
	}
	c.waitUntilFree("k")
}

func TestLeadExitsOnASignalAfterLosingItsLock(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 3)
	p := startRedlock(t, c.env(), "lead", "--key", "k", longTTL, "--", testBinary(t), "child:polite")
	p.requireLine("started")
	c.do("SET k other")
	p.signal(syscall.SIGTERM)
	p.wait().assertExit(t, exitLockLost, `lock "k" was lost before the command exited`)

	c.do("DEL k")
	p = startRedlock(t, c.env(), "lead", "--key", "k", "--ttl=12s", "--grace=6s", "--", testBinary(t), "child:stubborn")
	p.requireLine("started")
	c.do("SET k other")
	p.requireLine("received terminated") // redlock has found the loss
	p.signal(syscall.SIGINT)
	p.wait().assertExit(t, exitLockLost)
}

func TestLeadOutlastsWrongPermissionsAndFollowsARenewedPassword(t *testing.T) {
	t.Parallel()
	for reason, test := range map[string]struct{ fault, password string }{"permission": {"-@scripting", "old"}, "password": {"resetpass >new", "new"}} {
		t.Run(reason, func(t *testing.T) {
			t.Parallel()
			c := startServers(t, 1)
			c.do("ACL SETUSER leader on >old ~* &* +@all")
			password := fileWith(t, "old")
			p := startRedlock(t, envWith(c.urls("leader")...), "lead", "--key=k", shortTTL, "--password-file", password, testBinary(t), "child:polite")
			p.requireLine("started")
			c.do("ACL SETUSER leader " + test.fault)
			c.do("CLIENT KILL USER leader")
			p.requireLine("received terminated")
			c.do("ACL LOG RESET")
			eventually(t, "it is refused again", func() bool { return len(c.masters[0].Client().ACLLog(bounded(t), 1).Val()) > 0 })
			c.do("ACL SETUSER leader +@all")
			must(t, os.WriteFile(password, []byte(test.password), 0o600))
			p.requireLine("started")
			p.signal(syscall.SIGINT)
			p.wait().assertExit(t, 3, reason)
		})
	}
}
