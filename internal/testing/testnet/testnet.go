// Package testnet provides small loopback servers for tests.
package testnet

import (
	"bufio"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// Serve starts a server that calls handle for each connection. The server and its connections are
// closed when the test finishes, even if a failed test leaves a client open.
func Serve(t testing.TB, handle func(conn net.Conn)) (addr string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testenv.NoError(t, err)
	ServeOn(t, l, handle)
	return l.Addr().String()
}

// ServeOn is like [Serve] but accepts connections from l.
func ServeOn(t testing.TB, l net.Listener, handle func(conn net.Conn)) {
	var running sync.WaitGroup
	ended, end := context.WithCancel(context.Background())
	t.Cleanup(func() { l.Close(); end(); running.Wait() })
	running.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			running.Go(func() {
				defer conn.Close()
				defer context.AfterFunc(ended, func() { conn.Close() })()
				handle(conn)
			})
		}
	})
}

// UnusedAddr returns an address on which nothing is listening. An open connection reserves the port
// until the test finishes, so the system cannot assign it to another test's server.
func UnusedAddr(t testing.TB) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testenv.NoError(t, err)
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	testenv.NoError(t, err)
	t.Cleanup(func() { client.Close() })
	server, err := l.Accept()
	testenv.NoError(t, err)
	t.Cleanup(func() { server.Close() })
	return l.Addr().String()
}

// NeedLoopback skips the test unless the loopback address ip is available. By default, macOS has
// only 127.0.0.1 and ::1, and connections to 127.0.0.2 hang rather than being refused.
func NeedLoopback(t testing.TB, ip string) {
	t.Helper()
	l, err := net.Listen("tcp", net.JoinHostPort(ip, "0"))
	if err != nil {
		testenv.Missing(t, "this machine lacks the loopback address "+ip)
	}
	l.Close()
}

// SocketPath returns a Unix socket path in a folder that is removed when the test finishes. It
// avoids t.TempDir, whose paths include the test name and can exceed the 103-byte limit on macOS.
func SocketPath(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "socket")
	testenv.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	return filepath.Join(dir, "socket")
}

// ReplyAlways returns a connection handler that sends the same reply to every command.
func ReplyAlways(reply string) func(net.Conn) {
	return func(conn net.Conn) {
		for in := bufio.NewScanner(conn); in.Scan(); {
			if strings.HasPrefix(in.Text(), "*") { // start of a command
				io.WriteString(conn, reply)
			}
		}
	}
}

// RepeatCommands is a connection handler that rejects every command as unknown and echoes the
// command and its arguments in the error, as old servers and some proxies do.
func RepeatCommands(conn net.Conn) {
	for in := bufio.NewScanner(conn); in.Scan(); {
		var n int
		if _, err := fmt.Sscanf(in.Text(), "*%d", &n); err != nil {
			return
		}
		var words []string
		for range n {
			in.Scan()       // the length
			if !in.Scan() { // the word
				return
			}
			words = append(words, in.Text())
		}
		fmt.Fprintf(conn, "-ERR unknown command `%s`, with args beginning with: `%s`\r\n",
			words[0], strings.Join(words[1:], "`, `"))
	}
}

// RelayTo returns a connection handler that forwards traffic to the master at addr.
func RelayTo(addr string) func(net.Conn) {
	return relay(addr, func(to, from net.Conn) { io.Copy(to, from) })
}

// RelayHiding is like [RelayTo], but replaces the first byte of each given text with an underscore, in
// both directions. That hides a command or a field of INFO, without parsing the protocol.
func RelayHiding(addr string, texts ...string) func(net.Conn) {
	return relay(addr, func(to, from net.Conn) {
		for in := bufio.NewReader(from); ; {
			line, err := in.ReadString('\n')
			for _, text := range texts {
				line = strings.ReplaceAll(line, text, "_"+text[1:])
			}
			if _, writeErr := io.WriteString(to, line); err != nil || writeErr != nil {
				return
			}
		}
	})
}

func relay(addr string, forward func(to, from net.Conn)) func(net.Conn) {
	return func(client net.Conn) {
		master, err := net.Dial("tcp", addr)
		if err != nil {
			return
		}
		var replies sync.WaitGroup
		replies.Go(func() { forward(client, master); client.Close() })
		forward(master, client)
		master.Close()
		replies.Wait()
	}
}

// Certificate writes a self-signed certificate for 127.0.0.1 and its private key to temporary files
// and returns their paths.
func Certificate(t *testing.T) (cert, key string) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	testenv.NoError(t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &private.PublicKey, private)
	testenv.NoError(t, err)
	pkcs8, err := x509.MarshalPKCS8PrivateKey(private)
	testenv.NoError(t, err)
	write := func(name, kind string, bytes []byte) string {
		path := filepath.Join(t.TempDir(), name)
		testenv.NoError(t, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: bytes}), 0o600))
		return path
	}
	return write("cert.pem", "CERTIFICATE", der), write("key.pem", "PRIVATE KEY", pkcs8)
}

// URLsWithPassword returns URLs for addr that have the password in each of its possible places.
func URLsWithPassword(addr, password string) []string {
	return []string{
		"redis://:" + password + "@" + addr,
		"valkey://" + addr + "/?password=" + password,
		"redis://" + addr + "?master_name=m&password=" + password,
		"rediss://user:" + password + `,"x@` + addr + "/",
		"redis://" + addr + "?master_name=m&password=x@" + password,
		"redis://:" + password + "==@" + addr,
		addr + "?master_name=m&password=" + password,
		"user:" + password + "==@" + addr,
	}
}
