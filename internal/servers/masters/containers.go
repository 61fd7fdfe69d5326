package masters

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
	"github.com/quorumlock/quorumlock/internal/servers/prereq"
)

// A containerRunner starts servers on a separate network, and possibly under a different kernel.
type containerRunner interface {
	Runner
	// Gateways returns candidate hosts through which a server might reach this machine. Each is
	// either one of this machine's IP addresses or a name that the engine forwards to this
	// machine's loopback interface.
	Gateways() []string
}

// containerGroup caches what the harness has learned about a container engine by using it.
type containerGroup struct {
	engine  containerRunner
	started atomic.Bool // at least one server has replied

	mu         sync.Mutex
	gateway    string // gateway known to work
	gatewayErr error  // set if no gateway works
}

// explainStart classifies the result of starting a server, and records a success. Until one server
// has replied, a failure is taken to mean that the engine cannot run servers at all, and the error
// wraps ErrUnsupported. Later failures, and failures after ctx is done, are returned unchanged.
func (g *containerGroup) explainStart(ctx context.Context, dir string, err error) error {
	if err == nil {
		g.started.Store(true)
	}
	if g.started.Load() || ctx.Err() != nil || errors.Is(err, ErrUnsupported) {
		return err
	}
	return Unsupported("%s cannot run a server in %s (set TMPDIR to a folder that the engine shares, "+
		"or REDLOCK_REDIS_IMAGE to an image that it can run): %w", g.engine, dir, oneLine{err})
}

// oneLine wraps an error and collapses its message onto a single line.
type oneLine struct{ error }

func (e oneLine) Error() string { return strings.Join(strings.Fields(e.error.Error()), " ") }
func (e oneLine) Unwrap() error { return e.error }

// explainStep classifies the result of a clock step. If the clock did not move at all, the error
// wraps ErrUnsupported: either the image cannot load the library built on this machine, or the
// container's kernel does not see changes to the offset file.
func (g *containerGroup) explainStep(step ClockStep, err error) error {
	stoodStill := !step.After.IsZero() && step.Moved.Abs() <= clockTolerance
	if err == nil || !stoodStill {
		return err
	}
	return Unsupported("%s cannot change a server's clock (install redis-server, or set REDLOCK_REDIS_IMAGE to an image "+
		"for this machine's processor): %w", g.engine, oneLine{err})
}

// Expose makes addr, an address on the harness's loopback interface, reachable from servers of the
// same kind as m. It returns the address they should use, which remains valid until m is closed. If
// the servers are containers that cannot connect to this machine, the error wraps [ErrKind].
func (m *Master) Expose(ctx context.Context, addr string) (string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s, ok := m.backend.(*redisServer)
	if !ok || s.group.containers == nil {
		return addr, nil
	}
	if err := m.state("expose an address to", false); err != nil {
		return "", err
	}
	gateway, err := s.group.containers.findGateway(ctx, m.client)
	if err != nil {
		return "", err
	}
	relay, err := proxy.Listen(listenAddr(gateway), addr)
	if err != nil {
		return "", err
	}
	s.relays = append(s.relays, relay)
	_, port, err := net.SplitHostPort(relay.Addr())
	return net.JoinHostPort(gateway, port), err
}

// listenAddr returns the address to listen on for connections arriving through gateway.
func listenAddr(gateway string) string {
	if net.ParseIP(gateway) == nil {
		return "127.0.0.1:0"
	}
	return net.JoinHostPort(gateway, "0")
}

// findGateway returns the first gateway through which server can reach the harness. The result is
// cached, even if no gateway works.
func (g *containerGroup) findGateway(ctx context.Context, server *redis.Client) (string, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.gateway != "" || g.gatewayErr != nil {
		return g.gateway, g.gatewayErr
	}
	for _, gateway := range g.engine.Gateways() {
		reached, err := reaches(ctx, server, gateway)
		if err != nil {
			return "", err
		}
		if reached {
			g.gateway = gateway
			return gateway, nil
		}
	}
	blocked := errors.New("a rootless engine or a firewall keeps containers from connecting to this machine")
	cause := prereq.With(blocked, "")
	g.gatewayErr = fmt.Errorf("%w have replicas: %w (in that case, replicas need redis-server and NODES=process)", ErrKind, cause)
	return "", g.gatewayErr
}

// reaches reports whether server can connect to the harness through gateway. It probes with MIGRATE
// because that command connects immediately and reports the result.
func reaches(ctx context.Context, server *redis.Client, gateway string) (bool, error) {
	const key, timeout = "quorumlock-gateway", 5 * time.Second
	listener, err := net.Listen("tcp", listenAddr(gateway))
	if err != nil {
		return false, nil // the address belongs to the engine's virtual machine
	}
	var accepting sync.WaitGroup
	defer accepting.Wait()
	defer listener.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	accepting.Go(func() {
		if conn, err := listener.Accept(); err == nil {
			defer conn.Close()
			io.WriteString(conn, "+OK\r\n+OK\r\n") // replies to SELECT and RESTORE
			<-ctx.Done()
		}
	})
	if err := server.Set(ctx, key, "", 0).Err(); err != nil {
		return false, err
	}
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	err = server.WithTimeout(startTimeout).Do(ctx, "MIGRATE", gateway, port, key, 0, timeout.Milliseconds()).Err()
	if _, refused := errors.AsType[redis.Error](err); refused {
		return false, server.Del(ctx, key).Err()
	}
	return err == nil, err
}
