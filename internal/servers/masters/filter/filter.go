// Package filter protects an externally managed Redis master from the locks under test. It is an
// implementation detail of the chaos harness.
//
// A [Filter] is a loopback relay, and the only part of the harness that connects to the master. It
// forwards simple queries, as well as commands whose keys all contain the run's randomly generated
// lock name; commands.go has the allowlist. Any other command fails with NOPERM, even inside a
// script. The filter tracks the keys in use so that it can delete them without a scan.
//
// The filter guards against accidents. It is not a sandbox against scripts designed to escape it.
//
// Measured times include the filter's latency. A run's Lua scripts remain in the master's script
// cache.
package filter

import (
	"bufio"
	"context"
	"io"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
)

// Config identifies a master and the part of its keyspace that belongs to the run.
type Config struct {
	Addr     string // host:port
	Database int
	Lock     string // substring of all the run's keys and of no others
}

// A Filter relays commands to one master. It is safe for concurrent use.
type Filter struct {
	config   Config
	listener net.Listener
	running  sync.WaitGroup

	mu      sync.Mutex
	clients map[net.Conn]chan struct{} // each channel is closed once the master disconnects too
	keys    map[string]bool            // keys seen in commands
	hashes  map[string]string          // maps clients' script hashes to the guarded scripts' hashes
}

const (
	dialTimeout  = 5 * time.Second
	drainTimeout = 2 * time.Second // wait for a master's last replies after a client disconnects
)

// Open starts a filter. It returns an error if it cannot connect to the master.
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
	f.running.Go(func() { proxy.AcceptAll(f.listener.Accept, f.accept) })
	return f, nil
}

// Addr returns the host:port that clients use instead of the master's.
func (f *Filter) Addr() string { return f.listener.Addr().String() }

// Close closes all connections and releases the port. It does not delete any keys.
func (f *Filter) Close() error {
	err := f.listener.Close()
	f.running.Wait()
	f.disconnect()
	return err
}

func (f *Filter) dial(ctx context.Context) (net.Conn, error) {
	return (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", f.config.Addr)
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

// disconnect closes all client connections and waits for the master to execute any commands still
// in flight.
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

// relay serves one connection until both sides have closed it.
func (f *Filter) relay(client net.Conn) {
	defer client.Close()
	master, err := f.dial(context.Background())
	if err != nil {
		return
	}
	defer master.Close()
	var replying sync.WaitGroup
	replying.Go(func() {
		// The wrappers keep io.Copy from using splice, which takes two more file descriptors.
		io.Copy(struct{ io.Writer }{client}, struct{ io.Reader }{master})
		client.Close()
		io.Copy(io.Discard, master) // wait for the master to finish the commands in flight
	})
	f.forward(client, master)
	master.(*net.TCPConn).CloseWrite()
	master.SetReadDeadline(time.Now().Add(drainTimeout))
	replying.Wait()
}

// forward relays commands until either connection fails. It re-encodes each command so that the
// master sees exactly what was checked.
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
