//go:build unix && outside

package compat

import (
	"testing"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// skipBeside closes a master under readers of both versions. No token is skipped while the old reader stays. After a skip, old clients wait.
func skipBeside(t *testing.T, old, today version) {
	all, ctx, counter := startMasters(t, masters.NoPersistence), t.Context(), transport.CounterKey("job")
	const token = 1000 // old enough for a skip
	for i, m := range all {
		// A list whose only entry has expired, so that the readers take this token.
		must(t, m.Client().MSet(ctx, "job", "shared\n1000 0\ngone\t1", counter, token).Err())
		if i == 0 {
			must(t, m.Client().Incr(ctx, counter).Err())
		}
	}
	oldReader, oldVisitor, oldWriter, reader := old.start(t, "-shared"), old.start(t, "-shared"), old.start(t), today.start(t, "-shared")
	mustJoin := func(c *client) {
		t.Helper()
		if got := c.mustDo(t, "try"); got != token {
			t.Fatalf("%s has token %d, want %d", c.name, got, token)
		}
	}
	extendUntil := func(what string, holds func(transport.Readers) bool, holder *client) {
		for _, m := range all {
			testenv.Eventually(t, what, func() bool {
				holder.mustDo(t, "extend")
				list, _ := transport.ParseReaders(m.Client().Get(ctx, "job").Val())
				return list.Token == token && holds(list)
			})
		}
	}
	mustJoin(oldReader)
	extendUntil("the old reader is listed", func(l transport.Readers) bool { return l.Entries[0].Value != "gone" }, oldReader)
	mustJoin(reader)
	extendUntil("both readers are listed", func(l transport.Readers) bool { return len(l.Entries) == 2 }, reader)
	mustJoin(oldVisitor)
	oldVisitor.mustDo(t, "release")
	oldReader.mustDo(t, "release")

	extendUntil("the master is open", func(l transport.Readers) bool { return l.Entries[0].Marked }, reader)
	for _, c := range []*client{oldVisitor, oldWriter} {
		_, err := c.do("try")
		testenv.ErrorContains(t, err, "held")
	}
	reader.mustDo(t, "release")
	if next := oldVisitor.mustDo(t, "acquire"); next <= token {
		t.Errorf("token %d after %d", next, token)
	}
}
