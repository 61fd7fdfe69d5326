package fence_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/postgres"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// database returns the PostgreSQL database that all tests share. It stops the test if PostgreSQL is
// not installed.
func database(t testing.TB) *sql.DB {
	t.Helper()
	if _, err := postgres.Programs(); err != nil {
		testenv.Missing(t, err.Error())
	}

	db, err := sharedDatabase()
	require.NoError(t, err)
	return db
}

// The shared PostgreSQL server and its database, which are nil until sharedDatabase is called.
var (
	server *postgres.Server
	db     *sql.DB
)

// sharedDatabase starts the server on its first call. Examples use it too, so it takes no testing.TB.
var sharedDatabase = sync.OnceValues(func() (*sql.DB, error) {
	var err error
	if server, err = postgres.Start(context.Background()); err != nil {
		return nil, err
	}
	if db, err = sql.Open("postgres", server.URL()); err != nil {
		return nil, err
	}

	db.SetMaxOpenConns(30)
	db.SetMaxIdleConns(30)
	return db, nil
})

// stopPostgres closes whatever sharedDatabase has opened.
func stopPostgres() {
	var err error
	if db != nil {
		err = db.Close()
	}
	if server != nil {
		err = errors.Join(err, server.Close())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "stop PostgreSQL:", err)
	}
}
