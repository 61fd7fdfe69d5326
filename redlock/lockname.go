package redlock

import (
	"strings"

	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// checkName returns an error that wraps ErrInvalid if name is not a valid lock name.
func (s *settings) checkName(name string) error {
	switch {
	case name == "":
		return invalid("the lock name is empty")
	case len(name) > MaxNameLen:
		return invalid("the lock name is %d bytes long; the maximum is %d", len(name), MaxNameLen)
	case keyspace.IsCounter(name):
		return invalid("the lock name %q ends in %q, which is reserved for counter keys; choose another ending",
			name, transport.CounterSuffix)
	}
	return nil
}

// checkUnreserved returns an error that wraps ErrInvalid if name is a key of another lock.
func checkUnreserved(name string) error {
	if err := keyspace.CheckUnreserved(name); err != nil {
		return invalid("the lock name %v", err)
	}
	return nil
}

// cloneNames returns a deep copy of names that shares no memory with the slice or its strings.
func cloneNames(names []string) []string {
	clones := make([]string, len(names))
	for i, name := range names {
		clones[i] = strings.Clone(name)
	}
	return clones
}
