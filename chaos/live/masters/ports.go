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

// ErrPortTaken means that another process listens on the port of a master.
var ErrPortTaken = errors.New("the port is taken")

const (
	// startTimeout bounds each wait for a server that runs. It never covers Runner.Run, in which a container waits for its turn.
	startTimeout = time.Minute

	// No process holds the port of a master that is down. Linux gives ports from 32768 on to outgoing connections (ip(7)).
	// So masters have lower ports, which no client's connection can take.
	firstPort, lastPort = 15000, 32000
)

// ReservePort finds a free TCP port of 127.0.0.1, and opens the UDP port of the same number. Until it is closed, that keeps the
// servers of all harnesses away, even while the port's server is down.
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

// StartOnFreePort starts a master on a free port, with the backend that newBackend makes for an address.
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

// probePort returns an error that wraps ErrPortTaken if a process listens on addr. It does not listen itself: another server that starts
// at that moment inherits the listener until its exec, and so keeps the port from the master.
func probePort(addr string) error {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return nil
	}
	return errors.Join(fmt.Errorf("%w: a server accepts connections at %s", ErrPortTaken, addr), conn.Close())
}

// onSamePort calls start until it finds the port free or the time is up. A process that has taken the port of a master that was
// down may free it again.
func onSamePort(ctx context.Context, addr string, start func() error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	late := await.Until(ctx, 50*time.Millisecond, func() bool {
		if err = probePort(addr); err == nil {
			err = start()
		}
		return !errors.Is(err, ErrPortTaken)
	})
	return errors.Join(late, err)
}
