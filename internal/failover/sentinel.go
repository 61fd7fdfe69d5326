package failover

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/quorumlock/quorumlock/internal/dial"
	"github.com/quorumlock/quorumlock/internal/misconfig"
)

// A sentinel is a watch's connection to a single Sentinel.
type sentinel struct {
	group     *Group
	addr      string
	client    *redis.Client // nil when disconnected
	discard   func()        // closes the connection
	needsAuth bool          // the Sentinel has replied NOAUTH
}

// A configError indicates that the server is not one of the group's Sentinels.
type configError string

func (e configError) Error() string { return string(e) }

// ask queries the Sentinel for the master's address. If the Sentinel turns out to require
// authentication, ask retries with credentials.
func (s *sentinel) ask(ctx context.Context) answer {
	ctx, cancel := context.WithTimeout(ctx, s.group.timeout())
	defer cancel()
	addr, err := s.masterAddr(ctx)
	if redis.HasErrorPrefix(err, "NOAUTH") && !s.needsAuth {
		s.disconnect()
		s.needsAuth = true
		addr, err = s.masterAddr(ctx)
	}
	if err == nil {
		return answer{addr: addr}
	}
	s.disconnect()
	if ctx.Err() != nil || errors.Is(err, os.ErrDeadlineExceeded) {
		err = errNoAnswer
	}
	return answer{err: err}
}

// masterAddr asks the Sentinel for the current master's host:port, connecting first if necessary.
func (s *sentinel) masterAddr(ctx context.Context) (string, error) {
	if s.client == nil {
		if err := s.connect(ctx); err != nil {
			return "", err
		}
	}
	client := s.client
	// Close the client on cancellation, or a pending read would block until its deadline.
	defer context.AfterFunc(ctx, func() { client.Close() })()
	addr, err := client.Do(ctx, "sentinel", "get-master-addr-by-name", s.group.MasterName).StringSlice()
	switch {
	case errors.Is(err, redis.Nil):
		if names := listServers(ctx, client, masterName, "masters"); names != nil {
			return "", configError("unknown master_name; this Sentinel monitors " + strings.Join(names, " and "))
		}
		return "", configError("unknown master_name")
	case isUnknownCommand(err):
		return "", configError("this server is not a Sentinel, but a URL with master_name must list Sentinel addresses")
	case redis.HasErrorPrefix(err, "NOAUTH") && s.group.Username != "":
		return "", fmt.Errorf("this Sentinel requires a password, but the client has only a user name; %s (%w)",
			misconfig.MissingColon, err)
	case redis.HasErrorPrefix(err, "NOAUTH"):
		return "", fmt.Errorf("this Sentinel requires a password, but the client has no Sentinel password (%w)", err)
	case redis.HasErrorPrefix(err, "WRONGPASS"):
		return "", fmt.Errorf("this Sentinel rejected the client's username or password (%w)", err)
	case redis.HasErrorPrefix(err, "NOPERM"):
		return "", fmt.Errorf(`this Sentinel needs "ACL SETUSER <user> '+sentinel|get-master-addr-by-name'" (%w)`, err)
	case err != nil:
		return "", err
	case len(addr) != 2:
		return "", fmt.Errorf("its reply has %d parts instead of a host and a port", len(addr))
	}
	return net.JoinHostPort(addr[0], addr[1]), nil
}

// connect dials the Sentinel directly rather than through go-redis, which would log every attempt
// to reach a Sentinel that is down.
func (s *sentinel) connect(ctx context.Context) error {
	g := s.group
	conn, err := g.DialServer(ctx, "tcp", s.addr)
	if err != nil {
		return err
	}
	username, password := g.Username, g.Password
	if g.Login != nil && (s.needsAuth || username != "" || password != "") {
		username, password = g.Login()
	}
	s.client, s.discard = clientOn(conn, username, password)
	return nil
}

func (s *sentinel) disconnect() {
	if s.client != nil {
		s.discard()
		s.client = nil
	}
}

// clientOn returns a client that uses only conn, along with a function that closes both.
func clientOn(conn net.Conn, username, password string) (_ *redis.Client, discard func()) {
	const bufferSize = 4096
	connect, closeUnused := dial.HandOver(conn)
	client := redis.NewClient(&redis.Options{
		Dialer:   connect,
		Username: username,
		Password: password,
		Protocol: 2,

		// In these options, -1 disables a feature. The client cannot redial, so it never retries,
		// and only the context limits a command.
		DialerRetries:         1,
		MaxRetries:            -1,
		ReadTimeout:           -1,
		WriteTimeout:          -1,
		ContextTimeoutEnabled: true,

		PoolSize:         1,
		PipelinePoolSize: -1,
		ConnMaxIdleTime:  -1,
		ReadBufferSize:   bufferSize,
		WriteBufferSize:  bufferSize,

		DisableIdentity:          true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
	client.AddHook(misconfig.ProtectedHook{Err: misconfig.ErrProtectedSentinel})
	return client, func() {
		client.Close()
		closeUnused()
	}
}

// listServers runs a SENTINEL subcommand, applies text to each server in the reply, and returns the
// sorted results. It returns nil if the Sentinel rejects the subcommand.
func listServers(ctx context.Context, client *redis.Client, text func(map[string]string) string, subcommand ...any) (all []string) {
	cmd := redis.NewMapStringStringSliceCmd(ctx, append([]any{"sentinel"}, subcommand...)...)
	client.Process(ctx, cmd)
	for _, server := range cmd.Val() {
		all = append(all, text(server))
	}
	slices.Sort(all)
	return all
}

func masterName(server map[string]string) string { return server["name"] }
func address(server map[string]string) string    { return net.JoinHostPort(server["ip"], server["port"]) }

func isUnknownCommand(err error) bool { return redis.HasErrorPrefix(err, "unknown command") }

func isAuthError(err error) bool {
	return redis.HasErrorPrefix(err, "NOAUTH") || redis.HasErrorPrefix(err, "WRONGPASS")
}
