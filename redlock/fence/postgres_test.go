package fence_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"

	"github.com/quorumlock/quorumlock/internal/postgres"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// database returns a database of a PostgreSQL server that all tests share. If this machine cannot run that, the test ends.
func database(t testing.TB) *sql.DB {
	t.Helper()
	if _, err := postgres.Programs(); err != nil {
		testenv.Missing(t, err.Error())
	}
	db, err := sharedDatabase()
	must(t, err)
	return db
}

// server is the PostgreSQL server, and db its database, from the first sharedDatabase on.
var (
	server *postgres.Server
	db     *sql.DB
)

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
