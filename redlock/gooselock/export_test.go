package gooselock

import (
	"testing"
	"time"
)

// ShortenPoolTimeout speeds up a test in which a pool never has a connection.
func ShortenPoolTimeout(t *testing.T) {
	usual := poolTimeout
	poolTimeout = 200 * time.Millisecond
	t.Cleanup(func() { poolTimeout = usual })
}

// Key returns the number that stands for a lock name in the objid column of pg_locks.
var Key = key
