package sqltest

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// storedNames are the locks that have a row in the tables of each release. The lock "seats" has two
// more rows, one for each of its slots. All rows have storedToken, which is far ahead of every clock.
var storedNames = []string{"item:mug", "Item:Mug ", `it's "größer"`, strings.Repeat("x", 256), "not text \xff", "sha256:0"}

const storedToken = 8000000000000000

func usesTablesOfReleases(d tokenTable) {
	file := strings.Replace(d.driver, "pgx", "postgres", 1) + ".sql"
	dumps, _ := filepath.Glob("../compat/testdata/*/tables/" + file)
	if len(dumps) == 0 {
		d.Fatalf("no release has %s", file)
	}
	var holders []*redlock.Lock
	hold := func(name string, opts ...redlock.Option) {
		l, err := d.locks.Acquire(d.ctx, name, opts...)
		must(d, err)
		holders = append(holders, l)
	}
	for _, name := range storedNames {
		hold(name)
	}
	hold("seats", redlock.WithSlots(2))
	hold("seats", redlock.WithSlots(2))

	for _, dump := range dumps {
		d.restore(dump)
		for _, l := range holders {
			err := d.guardAndCommit(l.Context())
			if stale, ok := errors.AsType[*fence.StaleError](err); !ok || stale.Seen != storedToken {
				d.Errorf("%s: lock %q, slot %d: got %v, want a refusal by the stored token", dump, l.Name(), l.Slot(), err)
			}
		}
		d.exec(`UPDATE lock_tokens SET token = 1`)
		for _, l := range holders {
			must(d, d.guardAndCommit(l.Context()))
		}
		var rows, raised int
		must(d, d.db.QueryRow(`SELECT COUNT(*), COUNT(NULLIF(token, 1)) FROM lock_tokens`).Scan(&rows, &raised))
		if rows != len(holders) || raised != rows {
			d.Errorf("%s: %d holders have raised %d of %d rows", dump, len(holders), raised, rows)
		}
	}
}

// restore replaces the table of tokens with that of a file, which has one statement on each line.
func (d tokenTable) restore(dump string) {
	statements, err := os.ReadFile(dump)
	must(d, err)
	d.exec(`DROP TABLE lock_tokens`)
	for statement := range strings.Lines(string(statements)) {
		d.exec(statement)
	}
	d.exec(d.tokens.CreateStatement()) // as at each start of a program
}
