//go:build !linux

package sql_test

import (
	"database/sql"
	"testing"
)

func skipUnlessLinux(t *testing.T) { t.Skip("the guard sets TCP limits only on Linux servers") }

func onLosableMachine(t *testing.T, _ string) (*sql.DB, func() func()) {
	skipUnlessLinux(t)
	return nil, nil
}
