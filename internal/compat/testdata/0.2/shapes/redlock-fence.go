package shapes

import (
	"context"
	"database/sql"

	. "github.com/quorumlock/quorumlock/redlock/fence"
)

var _ map[Guard]bool
var _ Queryer = interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
	QueryRowContext(context.Context, string, ...any) *sql.Row
}(nil)
var _ map[Redis]bool
var _ = func(v SQL) SQL { return SQL{v.Table, v.Key, v.Mark, v.Columns} }
var _ = SQL.Get
var _ = SQL.ReadStatement
var _ = SQL.Set
var _ = SQL.WriteStatement
var _ map[StaleError]bool
var _ = func(v StaleError) StaleError { return StaleError{v.Token, v.Seen} }
var _ map[Transport]bool
var _ = func(v Transport) Transport { return Transport{v.Base} }
var _ map[Value[int]]bool
