package masters

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/url"
	"time"

	"github.com/redis/go-redis/v9"
)

// ErrPortTaken means that another process listens on the port of a master.
var ErrPortTaken = errors.New("the port is taken")

const (
	// startTimeout bounds each start and restart. Dozens of containers that start on a busy machine need much of it.
	startTimeout = time.Minute

	// No process holds the port of a master that is down. Linux gives ports from 32768 on to outgoing connections (ip(7)).
	// So masters have lower ports, which no client's connection can take.
	firstPort, lastPort = 15000, 32000
)

// StartOnFreePort starts a master on a free port of 127.0.0.1, with the backend that newBackend makes for an address.
func StartOnFreePort(ctx context.Context, name string, newBackend func(addr string, client *redis.Client) (Backend, error)) (*Master, error) {
	const attempts = 50
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	var err error
	for range attempts {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		addr := fmt.Sprintf("127.0.0.1:%d", firstPort+rand.IntN(lastPort-firstPort))
		// The UDP port of the same number keeps the masters of all processes away, while this one starts and while it is down.
		var reservation net.PacketConn
		if reservation, err = net.ListenPacket("udp", addr); err != nil {
			continue
		}
		var m *Master
		if err = probePort(addr); err == nil {
			m, err = startAt(ctx, name, addr, newBackend)
		}
		if err == nil {
			m.reservation = reservation
			return m, nil
		}
		reservation.Close()
		if !errors.Is(err, ErrPortTaken) {
			return nil, err
		}
	}
	return nil, fmt.Errorf("no free port found: %w", err)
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

// onSamePort calls start until it finds the port free or ctx ends. A process that has taken the port of a master that was
// down may free it again.
func onSamePort(ctx context.Context, addr string, start func() error) error {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	var taken error
	for {
		err := probePort(addr)
		if err == nil {
			err = start()
		}
		switch {
		case errors.Is(err, ErrPortTaken):
			taken = err
		case err != nil && ctx.Err() != nil && taken != nil: // the earlier error tells more than that of the canceled attempt
		default:
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", context.Cause(ctx), taken)
		case <-tick.C:
		}
	}
}
