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
)

// A sentinel is the connection of a watch to one Sentinel.
type sentinel struct {
	group        *Group
	addr         string
	client       *redis.Client // nil without a connection
	discard      func()        // closes the connection
	demandsLogin bool
}

// A mistakeError is the answer of a server that is not a Sentinel of the group.
type mistakeError string

func (e mistakeError) Error() string { return string(e) }

// ask asks for the address of the master.
func (s *sentinel) ask(ctx context.Context) answer {
	ctx, cancel := context.WithTimeout(ctx, s.group.timeout())
	defer cancel()
	addr, err := s.masterAddr(ctx)
	if redis.HasErrorPrefix(err, "NOAUTH") && !s.demandsLogin {
		s.disconnect()
		s.demandsLogin = true
		addr, err = s.masterAddr(ctx)
	}
	if err == nil {
		return answer{addr: addr}
	}
	s.disconnect()
	if ctx.Err() != nil || errors.Is(err, os.ErrDeadlineExceeded) {
		err = errSilent
	}
	return answer{err: err}
}

func (s *sentinel) masterAddr(ctx context.Context) (string, error) {
	if s.client == nil {
		if err := s.connect(ctx); err != nil {
			return "", err
		}
	}
	client := s.client
	defer context.AfterFunc(ctx, func() { client.Close() })() // a read ends only at the deadline otherwise
	addr, err := client.Do(ctx, "sentinel", "get-master-addr-by-name", s.group.MasterName).StringSlice()
	switch {
	case errors.Is(err, redis.Nil):
		if names := listed(ctx, client, masterName, "masters"); names != nil {
			return "", mistakeError("it does not know this master_name, only " + strings.Join(names, " and "))
		}
		return "", mistakeError("it does not know this master_name")
	case isUnknownCommand(err):
		return "", mistakeError("it is not a Sentinel, but a URL with master_name must have the addresses of Sentinels")
	case redis.HasErrorPrefix(err, "NOAUTH"):
		return "", fmt.Errorf("this Sentinel asks for a password, and the client has none for it (%w)", err)
	case redis.HasErrorPrefix(err, "WRONGPASS"):
		return "", fmt.Errorf("this Sentinel lacks the client's user, or has another password for it (%w)", err)
	case redis.HasErrorPrefix(err, "NOPERM"):
		return "", fmt.Errorf(`this Sentinel needs "ACL SETUSER <user> '+sentinel|get-master-addr-by-name'" (%w)`, err)
	case err != nil:
		return "", err
	case len(addr) != 2:
		return "", fmt.Errorf("its answer has %d parts instead of a host and a port", len(addr))
	}
	return net.JoinHostPort(addr[0], addr[1]), nil
}

// connect dials before go-redis does, which would log each attempt to reach a Sentinel that is down.
func (s *sentinel) connect(ctx context.Context) error {
	g := s.group
	conn, err := g.DialServer(ctx, "tcp", s.addr)
	if err != nil {
		return err
	}
	username, password := g.Username, g.Password
	if g.Login != nil && (s.demandsLogin || username != "" || password != "") {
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

// clientOn returns a client that uses only this connection, and a function that closes both.
func clientOn(conn net.Conn, username, password string) (_ *redis.Client, discard func()) {
	const bufferSize = 4096
	connect, closeUnused := dial.HandOver(conn)
	client := redis.NewClient(&redis.Options{
		Dialer: connect, Username: username, Password: password, Protocol: 2,
		DialerRetries: 1, MaxRetries: -1, ReadTimeout: -1, WriteTimeout: -1, ContextTimeoutEnabled: true,
		PoolSize: 1, PipelinePoolSize: -1, ConnMaxIdleTime: -1, ReadBufferSize: bufferSize, WriteBufferSize: bufferSize,
		DisableIdentity: true, MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
	return client, func() {
		client.Close()
		closeUnused()
	}
}

// listed returns a text for each server in the answer to a subcommand of SENTINEL, in sorted order.
// It returns nil if the Sentinel refuses the subcommand.
func listed(ctx context.Context, client *redis.Client, text func(map[string]string) string, subcommand ...any) (all []string) {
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

func refusesLogin(err error) bool {
	return redis.HasErrorPrefix(err, "NOAUTH") || redis.HasErrorPrefix(err, "WRONGPASS")
}
