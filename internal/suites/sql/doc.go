// Package sql tests package fence's SQL guards against PostgreSQL, MariaDB and SQLite.
// It is a separate module so that users of the root module do not depend on the drivers.
package sql
