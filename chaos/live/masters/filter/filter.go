// Package filter is plumbing of the chaos harness: it protects a Redis master that another user
// runs. A [Filter] is a relay on loopback, and the only part of the harness that connects to the
// master. It passes on plain questions, and commands whose keys all contain the name of the run's
// lock. Every other command gets a NOPERM error, also inside a script. The filter remembers the
// keys, so that deleting them needs no scan.
//
// The filter stops mistakes. It is not a sandbox for a script that is written to escape.
//
// The run's lock has a random name, and commands.go lists the commands that are allowed. Measured times
// include the filter's delay. The Lua scripts of a run stay in the master's script cache.
package filter

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"strconv"
	"sync"
	"time"
)

// Config describes a master, and the part of it that belongs to the run.
type Config struct {
	Addr     string // host:port
	Database int
	Lock     string // in the name of every key of the run, and of no other key
}

// Filter relays commands to one master. Its methods may be called from any goroutine.
type Filter struct {
	config   Config
	listener net.Listener
	running  sync.WaitGroup

	mu      sync.Mutex
	clients map[net.Conn]chan struct{} // the channel is closed when the master has ended the connection too
	keys    map[string]bool            // that commands have named
	hashes  map[string]string          // of guarded scripts, by the hashes that clients use
}

const (
	dialTimeout  = 5 * time.Second
	drainTimeout = 2 * time.Second // for the last replies of a master, after its client has gone
)

// Open starts a filter. It returns an error if the master accepts no connection.
func Open(ctx context.Context, c Config) (*Filter, error) {
	f := &Filter{config: c, clients: map[net.Conn]chan struct{}{}, keys: map[string]bool{}, hashes: map[string]string{}}
	master, err := f.dial(ctx)
	if err != nil {
		return nil, err
	}
	master.Close()
	if f.listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		return nil, err
	}
	f.running.Go(f.acceptAll)
	return f, nil
}

// Addr returns the host:port that clients use instead of the master's.
func (f *Filter) Addr() string { return f.listener.Addr().String() }

// Close ends all connections, and frees the port. It deletes no key.
func (f *Filter) Close() error {
	err := f.listener.Close()
	f.running.Wait()
	f.disconnect()
	return err
}

func (f *Filter) dial(ctx context.Context) (net.Conn, error) {
	return (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", f.config.Addr)
}

func (f *Filter) acceptAll() {
	for {
		client, err := f.listener.Accept()
		switch {
		case err == nil:
			f.accept(client)
		case errors.Is(err, net.ErrClosed):
			return
		default: // such as too many open files
			time.Sleep(10 * time.Millisecond)
		}
	}
}

func (f *Filter) accept(client net.Conn) {
	ended := make(chan struct{})
	f.mu.Lock()
	defer f.mu.Unlock()
	f.clients[client] = ended
	go func() {
		defer close(ended)
		f.relay(client)
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.clients, client)
	}()
}

// disconnect ends all connections, and waits until the master has carried out the commands that are on their way.
func (f *Filter) disconnect() {
	var all []chan struct{}
	f.mu.Lock()
	for client, ended := range f.clients {
		client.Close()
		all = append(all, ended)
	}
	f.mu.Unlock()
	for _, ended := range all {
		<-ended
	}
}

// relay serves one connection until both sides have ended it.
func (f *Filter) relay(client net.Conn) {
	defer client.Close()
	master, err := f.dial(context.Background())
	if err != nil {
		return
	}
	defer master.Close()
	var replying sync.WaitGroup
	replying.Go(func() {
		io.Copy(struct{ io.Writer }{client}, struct{ io.Reader }{master}) // bare connections would splice, with two more open files
		client.Close()
		io.Copy(io.Discard, master)
	})
	f.forward(client, master)
	master.(*net.TCPConn).CloseWrite()
	master.SetReadDeadline(time.Now().Add(drainTimeout))
	replying.Wait()
}

// forward passes on commands until a connection fails. It encodes each anew, so that the master reads exactly what was checked.
func (f *Filter) forward(client, master net.Conn) {
	c := connection{Filter: f, database: strconv.Itoa(f.config.Database), selected: f.config.Database == 0}
	for in := bufio.NewReader(client); ; {
		command, err := readCommand(in)
		if err != nil {
			return
		}
		if len(command) == 0 {
			continue
		}
		master.SetWriteDeadline(time.Now().Add(dialTimeout))
		if _, err := master.Write(encode(c.apply(command))); err != nil {
			return
		}
	}
}
