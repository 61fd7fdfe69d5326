package diagnosis

import (
	"encoding/binary"
	"encoding/hex"
	"slices"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// A lock's value starts with 20 hex-encoded bytes. The last 8 are a stamp describing the client's
// master list, which lets other clients learn about the list from a master at no extra cost. In a
// value without a stamp, these bytes are random.
const (
	stampAt    = 12
	stampSize  = 8
	stampMagic = "\x71\x6c\x01"

	maxStamped = 15 // maximum number of masters; the count and the quorum share one byte
)

// A stamp summarizes a master list, independent of its order.
type stamp struct {
	masters, quorum int
	addresses       uint16 // sum of the address hashes
	runIDs          uint16 // sum of the run_id hashes, or 0 if any is unknown
}

// A List is a client's list of masters. Two lists fit if every quorum of one shares a master with
// every quorum of the other. Clients whose lists do not fit can hold the same lock at once.
type List struct {
	Timeout MasterTimeout // determines the time limit for reads

	servers     []*transport.Redis
	addresses   []uint16
	unreachable map[int]bool // masters that reads need not wait for
}

// NewList returns a List of the given masters.
func NewList(servers []*transport.Redis) *List {
	l := &List{servers: slices.Clone(servers)}
	for _, server := range servers {
		l.addresses = append(l.addresses, transport.Hash(server.Name()))
	}
	return l
}

// Stamp writes a summary of the list and quorum into the random part of a lock value. It does
// nothing if the list has more than 15 masters.
func (l *List) Stamp(random *[stampAt + stampSize]byte, quorum int) {
	if len(l.servers) > maxStamped {
		return
	}
	var addresses, runIDs uint16
	known := true
	for i, server := range l.servers {
		id := server.RunIDHash()
		addresses += l.addresses[i]
		runIDs += id
		known = known && id != 0
	}
	if !known {
		runIDs = 0
	}
	// The appends write into random, which has exactly enough room.
	b := append(append(random[:stampAt], stampMagic...), byte(len(l.servers)<<4|quorum))
	binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(b, addresses), runIDs)
}

// stampOf extracts the stamp from a lock value and reports whether there was one.
func stampOf(value string) (s stamp, ok bool) {
	var b [stampSize]byte
	if len(value) < 2*(stampAt+stampSize) { // two hex digits per byte
		return s, false
	}
	encoded := value[2*stampAt : 2*(stampAt+stampSize)]
	if _, err := hex.Decode(b[:], []byte(encoded)); err != nil || string(b[:3]) != stampMagic {
		return s, false
	}
	return stamp{
		masters:   int(b[3] >> 4),
		quorum:    int(b[3] & 15),
		addresses: binary.BigEndian.Uint16(b[4:]),
		runIDs:    binary.BigEndian.Uint16(b[6:]),
	}, true
}

// QuorumOf returns the quorum of the client that wrote value, or 0 if value does not record it.
func QuorumOf(value string) int {
	s, _ := stampOf(value)
	return s.quorum
}

// fits reports whether every quorum of l intersects every quorum of other, assuming that the lists
// have the given number of masters in common. That is the case if they share more masters than the
// two quorums together can leave out.
func (l *List) fits(quorum int, other stamp, shared int) bool {
	return min(shared, len(l.servers), other.masters) > len(l.servers)-quorum+other.masters-other.quorum
}

// Fits reports whether value was written by a client that uses only addresses from l and whose
// quorums always intersect this client's.
func (l *List) Fits(quorum int, value string) bool {
	other, ok := stampOf(value)
	return ok && l.fits(quorum, other, other.masters) && sumsTo(l.addresses, other.masters, other.addresses)
}

// Misfit returns a finding if the list size and quorum recorded in value prove that the writer's
// list cannot fit l, no matter which masters it contains.
func (l *List) Misfit(quorum int, key, value string) *Finding {
	if other, ok := stampOf(value); ok && !l.fits(quorum, other, other.masters) {
		return l.otherList(quorum, key, value, "")
	}
	return nil
}

// sumsTo reports whether some n of the hashes add up to sum.
func sumsTo(hashes []uint16, n int, sum uint16) bool {
	if n == 0 || n > len(hashes) {
		return n == 0 && sum == 0
	}
	return sumsTo(hashes[1:], n-1, sum-hashes[0]) || sumsTo(hashes[1:], n, sum)
}
