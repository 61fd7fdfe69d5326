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

// The value of a lock's key identifies an attempt. After the random part, it has the name of the owner, which is only for people:
//
//	3f786850e387550fdab836ed7e6dc881de23001b web-3:4242

// defaultOwner returns host:pid.
var defaultOwner = sync.OnceValue(func() string {
	host, err := os.Hostname()
	if owner := fmt.Sprintf("%s:%d", host, os.Getpid()); err == nil && keyspace.ValidOwner(owner) {
		return owner
	}
	return fmt.Sprintf("pid:%d", os.Getpid())
})

// withoutStateSuffix changes a name that ends like the value of a released or revoked lock. Revoke would take a holder with such a name
// for one that has finished.
func withoutStateSuffix(name string) string {
	if value := " " + name; transport.Unsuffixed(value) == value {
		return name
	}
	open := strings.LastIndexByte(name, '(')
	return name[:open] + "[" + name[open+1:len(name)-1] + "]"
}

// newValue returns a value that no other attempt has. The end of its random part describes the list of masters, unless that is nil.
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

// OwnerOf returns the owner that is part of a lock's value. It returns "" if there is none, for example if another library set the value.
// After an early release with [WithMinHold], the owner ends in "(minimum hold)". After [Client.Revoke], it ends in "(revoked)".
func OwnerOf(value string) string { return keyspace.OwnerOf(value) }
