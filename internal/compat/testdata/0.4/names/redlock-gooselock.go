package names

import (
	"database/sql"

	"github.com/quorumlock/quorumlock/redlock"
	. "github.com/quorumlock/quorumlock/redlock/gooselock"
	"github.com/pressly/goose/v3/lock"
)

var _ func(*redlock.Client, string, *sql.DB, ...redlock.Option) lock.SessionLocker = New
