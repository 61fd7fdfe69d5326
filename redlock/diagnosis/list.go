package diagnosis

import (
	"encoding/binary"
	"encoding/hex"
	"slices"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// The value of a lock begins with 20 bytes in hexadecimal. The last 8 of them are a stamp, which describes the client's list of masters.
// So a master can show it to other clients at no cost. In the values of earlier releases, these bytes are random.
const (
	stampAt    = 12
	stampSize  = 8
	stampMagic = "\x71\x6c\x01"

	maxStamped = 15 // masters; their number and the quorum share a byte
)

// A stamp describes a list of masters. The sums do not depend on its order.
type stamp struct {
	masters, quorum int
	addresses       uint16 // the sum of their hashes
	runIDs          uint16 // the same, or 0 if one is not known
}

// A List is a client's list of masters.
type List struct {
	Timeout MasterTimeout // for a read

	servers     []*transport.Redis
	addresses   []uint16
	unreachable map[int]bool // masters for which a read need not wait
}

// NewList returns the list of these masters.
func NewList(servers []*transport.Redis) *List {
	l := &List{servers: slices.Clone(servers)}
	for _, server := range servers {
		l.addresses = append(l.addresses, transport.Hash(server.Name()))
	}
	return l
}

// Stamp writes the description of the list and a quorum into the random part of a value.
func (l *List) Stamp(random *[stampAt + stampSize]byte, quorum int) {
	if len(l.servers) > maxStamped {
		return
	}
	var addresses, runIDs uint16
	known := true
	for i, server := range l.servers {
		id := server.RunIDHash()
		addresses, runIDs, known = addresses+l.addresses[i], runIDs+id, known && id != 0
	}
	if !known {
		runIDs = 0
	}
	b := append(append(random[:stampAt], stampMagic...), byte(len(l.servers)<<4|quorum))
	binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(b, addresses), runIDs)
}

// stampOf returns false if the value has no stamp.
func stampOf(value string) (s stamp, ok bool) {
	var b [stampSize]byte
	if len(value) < 2*(stampAt+stampSize) {
		return s, false
	}
	if _, err := hex.Decode(b[:], []byte(value[2*stampAt:2*(stampAt+stampSize)])); err != nil || string(b[:3]) != stampMagic {
		return s, false
	}
	return stamp{int(b[3] >> 4), int(b[3] & 15), binary.BigEndian.Uint16(b[4:]), binary.BigEndian.Uint16(b[6:])}, true
}

// QuorumOf returns the quorum of the client that has set a value, or 0 if the value does not show it.
func QuorumOf(value string) int {
	s, _ := stampOf(value)
	return s.quorum
}

// fits reports whether all quorums of both lists share a master, if the lists share so many.
func (l *List) fits(quorum int, other stamp, shared int) bool {
	return min(shared, len(l.servers), other.masters) > len(l.servers)-quorum+other.masters-other.quorum
}

// Fits reports whether a value comes from a client that has only addresses of this list, and a quorum that fits.
func (l *List) Fits(quorum int, value string) bool {
	other, ok := stampOf(value)
	return ok && l.fits(quorum, other, other.masters) && sumsTo(l.addresses, other.masters, other.addresses)
}

// Misfit returns a finding if the numbers in a value show that its list cannot fit this one, whichever masters it has.
func (l *List) Misfit(quorum int, key, value string) *Finding {
	if other, ok := stampOf(value); ok && !l.fits(quorum, other, other.masters) {
		return l.otherList(quorum, key, value, "")
	}
	return nil
}

// sumsTo reports whether n of the hashes have this sum.
func sumsTo(hashes []uint16, n int, sum uint16) bool {
	if n == 0 || n > len(hashes) {
		return n == 0 && sum == 0
	}
	return sumsTo(hashes[1:], n-1, sum-hashes[0]) || sumsTo(hashes[1:], n, sum)
}
