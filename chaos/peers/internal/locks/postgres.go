package locks

import (
	"database/sql"

	_ "github.com/jackc/pgx/v5/stdlib"
)

// openPostgres returns a connection pool for the server started by "peers serve postgres".
func openPostgres(c Config) (*sql.DB, error) {
	return sql.Open("pgx", "postgres://quorumlock@"+c.Servers[0]+"/postgres?sslmode=disable")
}
