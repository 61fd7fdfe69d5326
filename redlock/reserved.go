package redlock

import "github.com/quorumlock/quorumlock/internal/keyspace"

// checkUnreserved returns an error that wraps ErrInvalid if name is a key of another lock.
func checkUnreserved(name string) error {
	if err := keyspace.CheckUnreserved(name); err != nil {
		return invalid("the lock name %v", err)
	}
	return nil
}
