//go:build unix && outside

package compat

import (
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// shareLock lets both versions hold a lock of this kind together. Then they compete with ordinary holders while a master restarts.
func shareLock(t *testing.T, old, today version, kind string) {
	all := startMasters(t, masters.AOFAlways)
	both := []*client{old.start(t, kind), today.start(t, kind)}
	for _, c := range both {
		c.mustDo(t, "acquire")
	}
	for _, c := range both {
		c.mustDo(t, "extend")
		c.mustDo(t, "release")
	}

	const ttl = "-ttl=1s"
	var f fleet
	defer f.stop()
	for _, v := range []version{old, today} {
		f.add(v.start(t, ttl, kind))
		f.add(v.start(t, ttl, kind))
		f.add(v.start(t, ttl))
	}
	f.awaitGrants(t)
	must(t, all[0].Kill(t.Context()))
	f.awaitGrants(t)
	must(t, all[0].Restart(t.Context()))
	f.awaitGrants(t)
	f.stop()
	f.check(t)
}

// takeTurns lets clients queue up behind a holder. They must enter one list, and each must get the lock.
func takeTurns(t *testing.T, first version, waiters ...version) {
	all := startMasters(t, masters.NoPersistence)
	holder, granted := first.start(t), make(chan *client, len(waiters))
	last := holder.mustDo(t, "acquire")
	for i, v := range waiters {
		c := v.start(t, "-retry=1h")
		go func() {
			c.do("acquire")
			granted <- c
		}()
		for _, m := range all {
			testenv.Eventually(t, v.name+" enters the list", func() bool {
				return strings.Count(m.Client().Get(t.Context(), transport.WaitersKey("job")).Val(), " ") == i+1
			})
		}
	}
	for range waiters {
		holder.mustDo(t, "release")
		testenv.Eventually(t, "a waiter gets the lock", func() bool { return len(granted) > 0 })
		holder = <-granted
		token := holder.mustDo(t, "check")
		if token <= last {
			t.Errorf("%s has token %d after %d", holder.name, token, last)
		}
		last = token
	}
}

// shareEntry lets two readers of one client share an entry. A writer of the other version must wait for the last of them.
func shareEntry(t *testing.T, reading, writing version) {
	startMasters(t, masters.NoPersistence)
	readers, writer := reading.start(t, "-shared"), writing.start(t)
	token := readers.mustDo(t, "acquire")
	if second := readers.mustDo(t, "replace"); second != token {
		t.Errorf("the readers have the tokens %d and %d", token, second)
	}
	_, err := writer.do("try")
	testenv.ErrorContains(t, err, "held")
	readers.mustDo(t, "extend")
	readers.mustDo(t, "release")
	if next := writer.mustDo(t, "acquire"); next <= token {
		t.Errorf("token %d after %d", next, token)
	}
}
