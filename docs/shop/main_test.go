package main

import (
	"database/sql"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
)

// newDatabase returns the database of a test, and its name for sql.Open.
func newDatabase(t *testing.T) (*sql.DB, string) {
	db, dsn, err := createDatabase(t.TempDir())
	if err != nil && strings.Contains(err.Error(), "CGO_ENABLED=0") {
		testenv.Missing(t, "the driver of SQLite needs a C compiler")
	}
	testenv.NoError(t, err)
	t.Cleanup(func() { db.Close() })
	return db, dsn
}

func TestRunSellsEachMugOnce(t *testing.T) {
	newDatabase(t) // skips the test if SQLite is missing
	var out strings.Builder

	// The timeouts are long enough for a busy machine.
	err := run(t.Context(), &out, "", redlock.WithTTL(10*time.Minute), redlock.WithMasterTimeout(time.Minute))

	testenv.NoError(t, err)
	const want = "5 of 5 mugs sold, 0 left\n"
	if got := out.String(); !strings.HasSuffix(got, want) {
		t.Errorf("the output does not end in %q:\n%s", want, got)
	}
}
