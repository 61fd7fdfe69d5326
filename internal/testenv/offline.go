//go:build !install

package testenv

import (
	"cmp"
	"net"
	"os"
)

// A test that imports this package resolves names only from the hosts file and from HostName. Neither it nor its child processes download
// a module, or pull an image without QUORUMLOCK_PULL=1. The build tag install asks for downloads, because they are what those tests check.
func init() {
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: DialNameServer}
	os.Unsetenv("PGSERVICE") // these two would lead the URL of a test's server to one of the user's databases
	os.Unsetenv("PGHOSTADDR")
	os.Setenv("GOPROXY", "off")
	os.Setenv("QUORUMLOCK_PULL", cmp.Or(os.Getenv("QUORUMLOCK_PULL"), "0"))
}
