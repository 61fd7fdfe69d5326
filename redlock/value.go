package redlock

import (
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"

	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// Each attempt stores a value of its own in the lock's key. A random part makes the value unique,
// and the name of the owner follows it, so that people can see who has the lock:
//
//	3f786850e387550fdab836ed7e6dc881de23001b web-3:4242

// defaultOwner returns the owner's name without [WithOwner]: host:pid, or "pid:" and the process ID
// if the host has no usable name.
var defaultOwner = sync.OnceValue(func() string {
	host, err := os.Hostname()
	if owner := fmt.Sprintf("%s:%d", host, os.Getpid()); err == nil && keyspace.ValidOwner(owner) {
		return owner
	}
	return fmt.Sprintf("pid:%d", os.Getpid())
})

// withoutStateSuffix turns a final "(minimum hold)" or "(revoked)" in an owner's name into the same
// words in square brackets. The masters use these endings to mark the state of a key, so Revoke
// could otherwise mistake a working holder for one that has finished.
func withoutStateSuffix(name string) string {
	if value := " " + name; transport.Unsuffixed(value) == value {
		return name
	}
	open := strings.LastIndexByte(name, '(')
	return name[:open] + "[" + name[open+1:len(name)-1] + "]"
}

// newValue returns a value for the lock's key that no other attempt has. Unless list is nil, the
// end of the random part describes this client's masters and quorum, so that another client can
// notice if its own masters do not fit.
func newValue(s *settings, list masterList) (string, error) {
	random := new([20]byte)
	if _, err := io.ReadFull(s.random, random[:]); err != nil {
		return "", fmt.Errorf("redlock: read random bytes for the value: %w", err)
	}
	if list != nil {
		list.Stamp(random, s.need)
	}
	var buffer [2*len(random) + 1 + keyspace.MaxOwnerLen]byte
	value := append(hex.AppendEncode(buffer[:0], random[:]), ' ')
	return string(append(value, s.owner...)), nil
}

// OwnerOf returns the owner's name ([WithOwner]) from the value of a lock's key. It returns "" if
// the value has no owner, for example because another library set it. After an early release with
// [WithMinHold], the name ends in "(minimum hold)". After [Client.Revoke], it ends in "(revoked)".
func OwnerOf(value string) string { return keyspace.OwnerOf(value) }
