package gooselock

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"net"
	"reflect"
)

// isDirect reports whether session is known to stay on a single server backend. PostgreSQL
// announces the backend's process ID to each new client, whereas a pooler has not yet assigned a
// backend at that point and makes up an ID.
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

// announcedPID returns the process ID that pgx or lib/pq received on connecting.
func announcedPID(conn driver.Conn) (pid int64, known bool) {
	if pgx, ok := asPgx(conn); ok {
		return int64(pgx.PID()), true
	}
	pq := reflect.Indirect(reflect.ValueOf(conn))
	if pq.Kind() != reflect.Struct || pq.Type().PkgPath() != "github.com/lib/pq" {
		return 0, false
	}
	for _, name := range []string{"pid", "processID"} { // the field varies by version; no getter
		if field := pq.FieldByName(name); field.CanInt() {
			return field.Int(), true
		}
	}
	return 0, false
}

// unwrap returns the innermost connection embedded in a wrapper, such as a tracing library's.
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

// pgxConn is the subset of *pgconn.PgConn used by this package.
type pgxConn interface {
	Conn() net.Conn
	PID() uint32
}

// asPgx returns conn.Conn().PgConn() if the driver is pgx. It uses reflection so that programs with
// other drivers need not link pgx.
func asPgx(conn driver.Conn) (pgxConn, bool) {
	// The method names must be constants. A variable would prevent the linker from eliminating
	// unused methods anywhere in the program.
	value := callGetter(reflect.ValueOf(conn).MethodByName("Conn"))
	pgx, ok := callGetter(reflect.ValueOf(value).MethodByName("PgConn")).(pgxConn)
	return pgx, ok
}

// callGetter calls a method with no parameters and one result, and returns that result. If method
// is not such a getter or returns nil, callGetter returns a value with no methods.
func callGetter(method reflect.Value) any {
	if method.IsValid() && method.Type().NumIn() == 0 && method.Type().NumOut() == 1 {
		if result := method.Call(nil)[0].Interface(); result != nil {
			return result
		}
	}
	return struct{}{}
}
