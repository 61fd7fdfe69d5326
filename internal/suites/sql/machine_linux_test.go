package sql_test

import (
	"context"
	"database/sql"
	"net"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func skipUnlessLinux(*testing.T) {}

// onLosableMachine connects to PostgreSQL once. After vanish, that socket drops every packet, as a machine without
// power does, until comeBack closes it.
func onLosableMachine(t *testing.T, dsn string) (db *sql.DB, vanish func() (comeBack func())) {
	config, err := pgx.ParseConfig(dsn)
	require.NoError(t, err)
	var conn net.Conn
	config.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		dialed, err := (&net.Dialer{KeepAlive: -1}).DialContext(ctx, network, addr)
		if conn == nil { // a later connection only cancels a statement
			conn = dialed
		}
		return dialed, err
	}
	db = stdlib.OpenDB(*config)
	t.Cleanup(func() { db.Close() })

	return db, func() func() {
		raw, err := conn.(*net.TCPConn).SyscallConn()
		require.NoError(t, err)
		require.NoError(t, raw.Control(func(fd uintptr) {
			// Keepalives begin only once the last reply has been acknowledged.
			require.NoError(t, unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_QUICKACK, 1))
			dropAll := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
			require.NoError(t, unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, dropAll))
		}))
		return func() { conn.Close() }
	}
}
