// Package sql tests the SQL guards of package fence on PostgreSQL, MariaDB and SQLite. It is a module of its own, so that users of the
// root module do not get the drivers. make test-outside runs it.
package sql
