package sql_test

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/await"
	"github.com/quorumlock/quorumlock/internal/servers/child"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// mysqlServer returns the server named by QUORUMLOCK_MYSQL_DSN. Without one, MariaDB executes the
// statements as MySQL would read them. The DSN ends in "?" or "&", ready for another parameter, and
// isolation is the name of the parameter for the isolation level.
func mysqlServer(t *testing.T) (dsn, isolation string) {
	switch dsn = os.Getenv("QUORUMLOCK_MYSQL_DSN"); {
	case dsn == "":
		dialer := &countingDialer{asMySQL: true}
		return dialer.mysqlDSN(mariaDSN(t)) + "?innodb_snapshot_isolation=OFF&", "tx_isolation"
	case strings.Contains(dsn, "?"):
		return dsn + "&", "transaction_isolation"
	}
	return dsn + "?", "transaction_isolation"
}

// mariaDSN starts a server with an empty database, which listens only on a socket and ends with the test.
func mariaDSN(t testing.TB) string { return mariaWith(t) }

// mariaWith is like mariaDSN, but passes further flags to the server.
func mariaWith(t testing.TB, flags ...string) string {
	program, err := exec.LookPath("mariadbd")
	if err != nil {
		program, err = exec.LookPath("/usr/sbin/mariadbd") // only root has that folder on PATH
	}
	if err != nil {
		testenv.Missing(t, "no MariaDB: mariadbd is neither on PATH nor in /usr/sbin")
	}

	dir, err := child.TempDir()
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	data, socket := filepath.Join(dir, "data"), filepath.Join(dir, "socket")
	require.NoError(t, os.MkdirAll(filepath.Join(data, "test"), 0o700)) // a database is a folder

	// Without accounts, the server needs no system tables. Only this user can reach the socket.
	cmd := exec.Command(program, "--no-defaults", "--datadir="+data, "--tmpdir="+dir,
		"--socket="+socket, "--skip-networking", "--skip-grant-tables",
		"--innodb-log-file-size=4M", "--innodb-flush-log-at-trx-commit=0")
	cmd.Args = append(cmd.Args, flags...)
	if os.Getuid() == 0 {
		cmd.Args = append(cmd.Args, "--user=root") // it runs as root only on request
	}
	var log child.Tail
	cmd.Stdout, cmd.Stderr = &log, &log
	server, err := child.Start(cmd)
	require.NoError(t, err)
	t.Cleanup(func() { server.Kill(context.Background()) })

	ctx, dsn := testenv.Bounded(t), "root@unix("+socket+")/test"
	db, err := sql.Open("mysql", dsn)
	require.NoError(t, err)
	defer db.Close()

	timeoutErr := await.Until(ctx, 10*time.Millisecond, func() bool {
		err = db.PingContext(ctx)
		return err == nil || server.Ended()
	})
	require.NoError(t, errors.Join(timeoutErr, err), "starting MariaDB:\n%s", &log)
	return dsn
}
