//go:build long && unix

package install

import (
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/postgres"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

func TestMain(m *testing.M) { os.Exit(masterstest.Main(m)) }

func TestReadmesFirstProgramHoldsTheLock(t *testing.T) {
	program := buildProgram(t, readmeBlocks(t)[0])
	provideMasters(t)

	out, err := exec.CommandContext(t.Context(), program).CombinedOutput()

	assert.NoError(t, err)
	assert.Regexp(t, `holding the lock with token [1-9]`, string(out))
}

func TestReadmesTransferReportsARefusedWrite(t *testing.T) {
	// Build the README's code as a program that takes 1 from an account.
	blocks := readmeBlocks(t)
	program := buildProgram(t, fmt.Sprintf(aroundReadme, blocks[1], blocks[2]))

	// Give it a database with a balance of 10, and five masters.
	if _, err := postgres.Programs(); err != nil {
		testenv.Missing(t, err.Error())
	}
	server, err := postgres.Start(t.Context())
	require.NoError(t, err)
	defer server.Close()
	db, err := sql.Open("postgres", server.URL())
	require.NoError(t, err)
	defer db.Close()
	t.Setenv("DATABASE_URL", server.URL())
	provideMasters(t)

	_, err = db.Exec(`CREATE TABLE account (id text, balance int); INSERT INTO account VALUES ('ada', 10), ('bob', 0)`)
	require.NoError(t, err)

	readBalance := func() (balance int) {
		require.NoError(t, db.QueryRow(`SELECT balance FROM account WHERE id = 'ada'`).Scan(&balance))
		return balance
	}

	// The first transfer creates the token table, succeeds, and stores its tokens.
	out, err := exec.CommandContext(t.Context(), program).CombinedOutput()
	assert.NoError(t, err, "the first transfer:\n%s", out)
	assert.Equal(t, 9, readBalance(), "balance after the first transfer:\n%s", out)

	// A later holder commits, with a token above any that the program can get.
	_, err = db.Exec(`UPDATE lock_tokens SET token = $1`, int64(1<<53))
	require.NoError(t, err)

	out, err = exec.CommandContext(t.Context(), program).CombinedOutput()
	assert.Error(t, err, "the stale transfer:\n%s", out)
	assert.Equal(t, 9, readBalance(), "balance after the stale transfer:\n%s", out)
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
	ctx, urls := context.Background(), strings.Split(os.Getenv("REDLOCK_MASTERS"), ",")
	db, err := sql.Open("postgres", os.Getenv("DATABASE_URL"))
	must(err)
	locks, err := redlock.Connect(ctx, urls)
	must(err)
	err = guarded(ctx, locks, db)
	locks.Close()
	must(err)
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

const from, to, amount = "ada", "bob", 1

func sendReport(context.Context, time.Time) error { return nil }

func transfer(ctx context.Context, tx *sql.Tx, from, to string, amount int) error {
	const update = "UPDATE account SET balance = balance + $3 * CASE id WHEN $1 THEN -1 ELSE 1 END WHERE id IN ($1, $2)"
	_, err := tx.ExecContext(ctx, update, from, to, amount)
	return err
}

func guarded(ctx context.Context, locks *redlock.Client, db *sql.DB) error {
%s}

// daily is only compiled, because its first run is up to a day away.
func daily(ctx context.Context, locks *redlock.Client) error {
%s}
`

// readmeBlocks returns the README's blocks of Go: a program with Do, and the examples of Table.Do and Cron.
func readmeBlocks(t *testing.T) []string {
	t.Helper()
	blocks := testenv.ReadPage(t, checkout+"/README.md").Blocks("go")
	require.Len(t, blocks, 3, "blocks of Go in the README")
	return blocks
}

// buildProgram compiles the source of a main package against the checkout.
func buildProgram(t *testing.T, source string) (program string) {
	t.Helper()
	program = filepath.Join(t.TempDir(), "readme")
	require.NoError(t, os.WriteFile(program+".go", []byte(source), 0o644))
	testenv.DependsOnPackages(t, checkout, program+".go")
	t.Setenv("PROGRAM", program)
	mustRun(t, checkout, `go build -ldflags '-s -w' -o "$PROGRAM" "$PROGRAM.go"`)
	return program
}

// provideMasters starts five masters, and lists them in the environment.
func provideMasters(t *testing.T) {
	t.Helper()
	all := masterstest.Take(t, masterstest.ProcessOrEmbedded(t), 5, masters.AOFAlways)
	t.Setenv("REDLOCK_MASTERS", strings.Join(masterstest.URLs(all, ""), ","))
}

// mustRun runs shell commands in a folder, and returns their output. They must succeed.
func mustRun(t *testing.T, folder, commands string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "/bin/sh", "-ec", commands)
	cmd.Dir = folder
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s:\n%s", commands, out)
	return strings.TrimSpace(string(out))
}
