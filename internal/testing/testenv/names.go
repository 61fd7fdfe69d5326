package testenv

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"
)

var errNoNameServer = errors.New("tests must not query a name server")

var (
	hostNames    sync.Map // maps a name's first label to its []netip.Addr
	lastHostName atomic.Int64
)

// HostName returns a new host name that resolves to ips within the current process only.
func HostName(ips ...string) string {
	var addrs []netip.Addr
	for _, ip := range ips {
		addrs = append(addrs, netip.MustParseAddr(ip))
	}
	label := fmt.Sprint("made-up-", lastHostName.Add(1))
	hostNames.Store(label, addrs)
	return label + ".test."
}

// DialNameServer is a Dial function for a [net.Resolver] that resolves only the names returned by
// [HostName]. It does not open a socket.
func DialNameServer(context.Context, string, string) (net.Conn, error) { return new(nameServer), nil }

// A nameServer is an in-memory connection that answers DNS queries in TCP framing (RFC 1035).
type nameServer struct {
	net.Conn
	reply bytes.Buffer
}

// Write takes one complete query and buffers the reply for Read.
func (s *nameServer) Write(message []byte) (int, error) {
	const lengthSize, headerSize, typeA, typeAAAA = 2, 12, 1, 28
	id := message[lengthSize:][:2]
	question := message[lengthSize+headerSize:]
	question = question[:bytes.IndexByte(question, 0)+5] // name, terminator, type and class
	addrs, known := hostNames.Load(string(question[1:][:question[0]]))
	if !known {
		return 0, errNoNameServer
	}
	kind := question[len(question)-3] // low byte of the type
	var count byte
	var records []byte
	for _, addr := range addrs.([]netip.Addr) {
		if addr.Is4() && kind == typeA || addr.Is6() && kind == typeAAAA {
			// Record header: pointer to the question's name, type, class, zero TTL and data length.
			records = append(records, 0xc0, headerSize, 0, kind, 0, 1, 0, 0, 0, 0, 0, byte(addr.BitLen()/8))
			records = append(records, addr.AsSlice()...)
			count++
		}
	}
	header := []byte{id[0], id[1], 0x81, 0x80, 0, 1, 0, count, 0, 0, 0, 0} // successful response
	reply := bytes.Join([][]byte{header, question, records}, nil)
	s.reply.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(reply))), reply...))
	return len(message), nil
}

func (s *nameServer) Read(data []byte) (int, error) { return s.reply.Read(data) }
func (*nameServer) SetDeadline(time.Time) error     { return nil }
func (*nameServer) Close() error                    { return nil }
