package masters

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/url"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/await"
)

// ErrPortTaken indicates that another process is listening on a master's port.
var ErrPortTaken = errors.New("the port is taken")

const (
	// startTimeout limits each wait for a running server. It never applies to Runner.Run, where a
	// container may be queued behind others.
	startTimeout = time.Minute

	// A master's port is unbound while it is down. To keep outgoing connections from taking it,
	// masters use ports below Linux's ephemeral range, which starts at 32768 (see ip(7)).
	firstPort, lastPort = 15000, 32000
)

// ReservePort finds a free TCP port on 127.0.0.1 and reserves it by binding the UDP port with the
// same number. Until the reservation is closed, no harness process will give the port to another
// server, even while the port's own server is down.
func ReservePort() (addr string, reservation io.Closer, err error) {
	const attempts = 1000
	for range attempts {
		addr = fmt.Sprintf("127.0.0.1:%d", firstPort+rand.IntN(lastPort-firstPort))
		if reservation, err = net.ListenPacket("udp", addr); err != nil {
			continue
		}
		if err = probePort(addr); err == nil {
			return addr, reservation, nil
		}
		reservation.Close()
	}
	return "", nil, fmt.Errorf("no free port found: %w", err)
}

// StartOnFreePort starts a master on a free port, calling newBackend to create a backend for the
// chosen address.
func StartOnFreePort(ctx context.Context, name string, newBackend func(addr string, client *redis.Client) (Backend, error)) (*Master, error) {
	const attempts = 50
	for attempt := 1; ctx.Err() == nil; attempt++ {
		addr, reservation, err := ReservePort()
		if err != nil {
			return nil, err
		}
		m, err := startAt(ctx, name, addr, newBackend)
		if err == nil {
			m.reservation = reservation
			return m, nil
		}
		reservation.Close()
		if !errors.Is(err, ErrPortTaken) || attempt == attempts {
			return nil, err
		}
	}
	return nil, context.Cause(ctx)
}

func startAt(ctx context.Context, name, addr string, newBackend func(string, *redis.Client) (Backend, error)) (*Master, error) {
	m := &Master{name: name, url: url.URL{Scheme: "redis", Host: addr}}
	var err error
	if m.client, err = NewClient(m.URL(addr)); err != nil {
		return nil, err
	}
	if m.backend, err = newBackend(addr, m.client); err != nil {
		return nil, errors.Join(err, m.client.Close())
	}
	if err = m.backend.Start(ctx); err != nil {
		return nil, errors.Join(err, m.Close())
	}
	m.up = true
	return m, nil
}

// probePort returns an error wrapping ErrPortTaken if a process is listening on addr. It dials
// rather than listens, because a child forked at that moment would inherit the listener until its
// exec and keep the master from binding the port.
func probePort(addr string) error {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return nil
	}
	return errors.Join(fmt.Errorf("%w: a server is already listening on %s", ErrPortTaken, addr), conn.Close())
}

// onSamePort calls start once the port is free, retrying for up to startTimeout. A process that
// took the port while the master was down may yet release it.
func onSamePort(ctx context.Context, addr string, start func() error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	waitErr := await.Until(ctx, 50*time.Millisecond, func() bool {
		if err = probePort(addr); err == nil {
			err = start()
		}
		return !errors.Is(err, ErrPortTaken)
	})
	return errors.Join(waitErr, err)
}
