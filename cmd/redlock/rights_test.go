//go:build unix

package main

import "testing"

func TestCommandsNeedNeitherMGETNorPTTL(t *testing.T) {
	c := startMasters(t, 3)
	c.do("ACL SETUSER locks on >secret ~* +eval +evalsha +get +set +del +pexpire +time")
	env := envWith(c.urls("locks:secret")...)
	execute(env, "doctor").want(t, exitWarning, "locks can be acquired", "+mget +pttl")
	execute(env, "bench", "--count=10", "--clients=2").want(t, 0)
	execute(env, "run", "--key=k", "true").want(t, 0)
	execute(env, "status", "k").want(t, 0, "k: free")
	c.acquire("k")
	execute(env, "status", "k").want(t, 0, "k: held by", "(quorum 2)\n", "+pttl")
	execute(envWith(c.urls("locks:wrong")...), "status", "k").want(t, exitNoQuorum, "WRONGPASS")
}

func TestCommandsNameTheRightsForAKey(t *testing.T) {
	c := startMasters(t, 3)
	c.do("ACL SETUSER locks on >secret ~order:* ~{order:* ~quorumlock:check:fence &* +@all")
	env := envWith(c.urls("locks:secret")...)
	const rules = "ACL SETUSER <user> '~invoice' '~{invoice}:fence'"
	eventually(t, "the servers have been up for a second", func() bool { return execute(env, doctor...).status == exitHealthy })
	execute(env, doctor...).want(t, exitHealthy, "may use only some keys", "--key NAME")
	l := c.acquire("order:1")
	execute(env, append(doctor, "--key=order:1")...).want(t, exitHealthy, "the masters are fine")
	must(t, l.Extend(bounded(t)))
	execute(env, "doctor", "--key=order:1", "--key=invoice").want(t, exitCritical, `"invoice"`, rules)
	execute(env, "doctor", "--key=").want(t, exitUsage, "--key")
	execute(env, "status", "invoice").want(t, exitNoQuorum, `"invoice"`, rules)
	execute(env, "run", "--key=invoice", "true").want(t, exitNoQuorum, `"invoice"`, rules)
}
