//go:build unix && !race

package chaos_test

import (
	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/schemes"
)

// These are the locks under test, as package schemes names them.
const (
	fiveMasters = "redlock"
	oneRedis    = "redlock-one"    // the same client on one master
	withReaders = "redlock-shared" // the same on five masters, with readers and writers
	plainLock   = "single"         // SET NX on one master, with a token from INCR
)

// schemeOf returns the scheme of one of the locks under test.
func schemeOf(lock string) chaos.Scheme {
	scheme, err := schemes.ByName(lock)
	if err != nil {
		panic(err)
	}
	return scheme
}

var allMasters = []string{"A", "B", "C", "D", "E"}
