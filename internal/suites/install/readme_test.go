//go:build unix && (outside || install)

package install

import (
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/postgres"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

const checkout = "../../.."

func TestMain(m *testing.M) { os.Exit(masterstest.Main(m)) }

func TestReadmeProgramCompilesAndReportsARefusedWrite(t *testing.T) {
	program := filepath.Join(t.TempDir(), "sell")
	testenv.NoError(t, os.WriteFile(program+".go", []byte(readmeProgram(t)), 0o644))
	t.Setenv("PROGRAM", program)
	mustRun(t, checkout, `go build -ldflags '-s -w' -o "$PROGRAM" "$PROGRAM.go"`)

	if _, err := postgres.Programs(); err != nil {
		testenv.Missing(t, err.Error())
	}
	server, err := postgres.Start(t.Context())
	testenv.NoError(t, err)
	defer server.Close()
	db, err := sql.Open("postgres", server.URL())
	testenv.NoError(t, err)
	defer db.Close()
	t.Setenv("DATABASE_URL", server.URL())
	all := masterstest.Take(t, masterstest.ProcessOrEmbedded(t), 5, masters.AOFAlways)
	t.Setenv("REDLOCK_MASTERS", strings.Join(masterstest.URLs(all, ""), ","))
	_, err = db.Exec(fence.PostgresTable("lock_tokens").CreateStatement())
	testenv.NoError(t, err)
	_, err = db.Exec(`CREATE TABLE item (stock int); INSERT INTO item VALUES (10)`)
	testenv.NoError(t, err)

	// After the first sale, a later holder has left its token in the table, so the second sale must fail.
	for _, wantsError := range []bool{false, true} {
		out, err := exec.CommandContext(t.Context(), program).CombinedOutput()
		var stock int
		testenv.NoError(t, db.QueryRow(`SELECT stock FROM item`).Scan(&stock))
		if stock != 9 || (err != nil) != wantsError {
			t.Errorf("the stock is %d, want 9; the program ended with %v, want an error: %t\n%s", stock, err, wantsError, out)
		}
		_, err = db.Exec(`UPDATE lock_tokens SET token = $1`, int64(1<<53))
		testenv.NoError(t, err)
	}
}

// aroundReadme provides the names that the code of the README uses.
const aroundReadme = `package main

import (
	"context"
	"database/sql"
	"log"
	"os"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	_ "github.com/lib/pq"
)

func main() {
	db, err := sql.Open("postgres", os.Getenv("DATABASE_URL"))
	if err == nil {
		err = readme(context.Background(), db, strings.Split(os.Getenv("REDLOCK_MASTERS"), ","))
	}
	if err != nil {
		log.Fatal(err)
	}
}

const item = "mug"

func work(ctx context.Context, tx *sql.Tx) error {
	_, err := tx.ExecContext(ctx, "UPDATE item SET stock = stock - 1")
	return err
}

func readme(ctx context.Context, db *sql.DB, urls []string) error {
%s}
`

// readmeProgram returns a program that runs the first block of Go in the README.
func readmeProgram(t *testing.T) string {
	t.Helper()
	block := testenv.ReadPage(t, checkout+"/README.md").Blocks("go")[0]
	return fmt.Sprintf(aroundReadme, block)
}

// mustRun runs shell commands in a folder, and returns their output. They must succeed.
func mustRun(t *testing.T, folder, commands string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "/bin/sh", "-ec", commands)
	cmd.Dir = folder
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", commands, err, out)
	}
	return strings.TrimSpace(string(out))
}
