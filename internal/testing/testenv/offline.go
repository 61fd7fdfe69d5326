//go:build !install

package testenv

import (
	"cmp"
	"net"
	"os"
)

// init keeps tests that import this package offline. Names resolve only through the hosts file and
// HostName. Neither the test nor its child processes download modules, and they pull images only if
// QUORUMLOCK_PULL=1. The "install" build tag excludes this file, because downloading is what those
// tests exercise.
func init() {
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: DialNameServer}
	// These two variables would redirect a test server's URL to one of the user's own databases.
	os.Unsetenv("PGSERVICE")
	os.Unsetenv("PGHOSTADDR")
	os.Setenv("GOPROXY", "off")
	os.Setenv("QUORUMLOCK_PULL", cmp.Or(os.Getenv("QUORUMLOCK_PULL"), "0"))
}
