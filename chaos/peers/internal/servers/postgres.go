//go:build unix

package servers

import (
	"context"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/quorumlock/quorumlock/internal/servers/postgres"
)

var postgreSQL = Kind{
	Name: "postgres",
	Measured: "PostgreSQL ran with its defaults, which include fsync. It had no replica. Its connections passed through a local relay in the " +
		"harness, which adds a little latency.",
	Version: postgres.Version,
	Run:     runPostgreSQL,
	Time:    postgreSQLTime,
}

// runPostgreSQL starts a server and relays client connections to it, so that clients get no replies
// while this process is suspended. Signaling a process group would not suspend the whole server,
// because PostgreSQL puts each of its processes in a separate group.
//
// If the server exits, runPostgreSQL returns an error when the next client connects.
func runPostgreSQL(ctx context.Context, c Config, report func(Event)) error {
	listener, err := net.Listen("tcp", c.Client)
	if err != nil {
		return err
	}
	defer listener.Close()
	server, err := postgres.Open(ctx, filepath.Join(c.Dir, "data"))
	if err != nil {
		return err
	}
	defer server.Close()
	config, err := pgx.ParseConfig(server.URL())
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { listener.Close() })()
	report(Event{"ready": true})
	for {
		client, err := listener.Accept()
		if ctx.Err() != nil {
			return nil
		} else if err != nil {
			return err
		}
		upstream, err := net.Dial("unix", filepath.Join(config.Host, ".s.PGSQL.5432"))
		if err != nil {
			client.Close()
			return fmt.Errorf("PostgreSQL no longer accepts connections: %w", err)
		}
		go relay(client, upstream)
	}
}

// relay copies data between client and server until either side disconnects.
func relay(client, server net.Conn) {
	defer client.Close()
	defer server.Close()
	go func() {
		defer server.Close()
		io.Copy(server, client)
	}()
	io.Copy(client, server)
}

func postgreSQLTime(ctx context.Context, c Config) (now time.Time, err error) {
	conn, err := pgx.Connect(ctx, "postgres://quorumlock@"+c.Client+"/postgres?sslmode=disable")
	if err != nil {
		return now, err
	}
	defer conn.Close(ctx)
	err = conn.QueryRow(ctx, "SELECT clock_timestamp()").Scan(&now)
	return now, err
}
