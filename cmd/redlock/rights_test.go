//go:build unix

package main

import "testing"

func TestCommandsNeedNeitherMGETNorPTTL(t *testing.T) {
	c, ok := startMasters(t, 3)
	if !ok {
		return
	}
	c.do("ACL SETUSER locks on >secret ~* +eval +evalsha +get +set +del +pexpire +time")
	env := envWith(c.urls("locks:secret@")...)
	execute(env, "doctor").want(t, exitWarning, "locks can be acquired", "+mget +pttl")
	execute(env, "bench", "--count=10", "--clients=2").want(t, 0)
	execute(env, "run", "--key=k", "true").want(t, 0)
	execute(env, "status", "k").want(t, 0, "k: free")
	c.acquire("k")
	execute(env, "status", "k").want(t, 0, "k: held by", "(quorum 2)\n", "+pttl")
	execute(envWith(c.urls("locks:wrong@")...), "status", "k").want(t, exitNoQuorum, "WRONGPASS")
}
