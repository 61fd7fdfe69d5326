package gooselock

import (
	"context"
	"crypto/rand"
	"database/sql"
	"database/sql/driver"
	"sync"
	"time"
)

const (
	unmarkTimeout = 10 * time.Second
	endPause      = 100 * time.Millisecond // between two attempts to interrupt a statement
)

// A session is a connection that can be found on the server. A process ID would not do: a pooler gives each transaction to any process, and
// lends that process to other clients afterwards.
//
// The statements have no parameters, because some drivers need two transactions for a statement that has them.
type session struct {
	conn     *sql.Conn
	mark     string // its application_name
	original string // the application_name before, as a literal of SQL
}

func markSession(ctx context.Context, conn *sql.Conn) (*session, error) {
	s := &session{conn: conn, mark: "gooselock " + rand.Text()}
	if err := conn.QueryRowContext(ctx, "SELECT quote_literal(current_setting('application_name'))").Scan(&s.original); err != nil {
		return nil, err
	}
	_, err := conn.ExecContext(ctx, "SET application_name = '"+s.mark+"'")
	return s, err
}

// unmark restores the application_name. If that fails, the connection has ended, or keeps a name that no locker looks for.
func (s *session) unmark(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, unmarkTimeout)
	defer cancel()
	s.conn.ExecContext(ctx, "SET application_name = "+s.original)
}

// end ends the session, so that its transaction cannot commit and no other can begin. That must wait for the present statement, which
// end interrupts through db.
func (s *session) end(db *sql.DB) {
	busy, idle := context.WithCancel(context.Background())
	var closing sync.WaitGroup
	defer closing.Wait()
	closing.Go(func() {
		defer idle()
		s.conn.Raw(func(conn any) error {
			idle()
			terminate(conn.(driver.Conn)) // database/sql would first let the transaction commit
			return driver.ErrBadConn
		})
	})
	for suspect := ""; busy.Err() == nil; {
		suspect = s.interrupt(busy, db, suspect)
		select {
		case <-busy.Done():
		case <-time.After(endPause):
		}
	}
}

// interrupt returns the only statement that runs with the mark, or "". It cancels the statement if that is the suspect from the last call.
//
// PgBouncer leaves the mark to the next client of a process, if that client has no application_name. So one of several statements cannot be
// chosen. A single one is that of the session if the session waits both before and after it was seen.
func (s *session) interrupt(ctx context.Context, db *sql.DB, suspect string) (statement string) {
	db.QueryRowContext(ctx, `SELECT statement, CASE WHEN statement = '`+suspect+`' THEN pg_cancel_backend(pid) END FROM (
		SELECT min(pid) AS pid, min(concat(pid, ' ', extract(epoch FROM query_start))) AS statement FROM pg_stat_activity
		WHERE application_name = '`+s.mark+`' AND backend_type = 'client backend' AND state NOT LIKE 'idle%' AND pid <> pg_backend_pid()
		HAVING count(*) = 1) AS single`).Scan(&statement, new(any)) // if this fails, end calls again
	return statement
}
