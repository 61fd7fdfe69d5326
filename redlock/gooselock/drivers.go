package gooselock

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"net"
	"reflect"
)

// isDirect reports whether a connection is known to keep one process of the server. A server tells each
// new client the ID of its process. A pooler has no such process yet, so it makes an ID up.
func isDirect(ctx context.Context, session *sql.Conn) (direct bool, err error) {
	var pid int64
	if err := query(ctx, session, "SELECT pg_backend_pid()", &pid); err != nil {
		return false, err
	}
	err = session.Raw(func(conn any) error {
		announced, known := announcedPID(unwrap(conn.(driver.Conn)))
		direct = known && announced == pid
		return nil
	})
	return direct, err
}

// announcedPID returns the process ID that pgx or lib/pq has received when it connected.
func announcedPID(conn driver.Conn) (pid int64, known bool) {
	if pgx, ok := asPgx(conn); ok {
		return int64(pgx.PID()), true
	}
	pq := reflect.Indirect(reflect.ValueOf(conn))
	if pq.Kind() != reflect.Struct || pq.Type().PkgPath() != "github.com/lib/pq" {
		return 0, false
	}
	for _, name := range []string{"pid", "processID"} { // it depends on the version, and has no getter
		if field := pq.FieldByName(name); field.CanInt() {
			return field.Int(), true
		}
	}
	return 0, false
}

// unwrap returns the innermost connection that a wrapper embeds, as those of tracing libraries do.
func unwrap(conn driver.Conn) driver.Conn {
	if wrapper := reflect.Indirect(reflect.ValueOf(conn)); wrapper.Kind() == reflect.Struct {
		for field, value := range wrapper.Fields() {
			if !field.Anonymous || !field.IsExported() {
				continue
			}
			if inner, ok := value.Interface().(driver.Conn); ok {
				return unwrap(inner)
			}
		}
	}
	return conn
}

// pgxConn is the part of *pgconn.PgConn that this package uses.
type pgxConn interface {
	Conn() net.Conn
	PID() uint32
}

// asPgx returns conn.Conn().PgConn(), if the driver is pgx. It uses reflection, so that other programs need not link pgx.
func asPgx(conn driver.Conn) (pgxConn, bool) {
	// The names are constants, because a variable would keep the linker from dropping any unused method of the program.
	value := callGetter(reflect.ValueOf(conn).MethodByName("Conn"))
	pgx, ok := callGetter(reflect.ValueOf(value).MethodByName("PgConn")).(pgxConn)
	return pgx, ok
}

// callGetter returns the only result of a method without parameters. Otherwise it returns a value that has no methods.
func callGetter(method reflect.Value) any {
	if method.IsValid() && method.Type().NumIn() == 0 && method.Type().NumOut() == 1 {
		if result := method.Call(nil)[0].Interface(); result != nil {
			return result
		}
	}
	return struct{}{}
}
