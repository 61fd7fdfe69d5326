//go:build !install

package testenv

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os"
)

var errNoNameServer = errors.New("tests do not ask a name server")

// A test that imports this package resolves names only from the hosts file. Neither it nor its child processes download a module, or pull
// an image without QUORUMLOCK_PULL=1. The build tag install asks for downloads, because they are what those tests check.
func init() {
	net.DefaultResolver = &net.Resolver{
		PreferGo: true,
		Dial:     func(context.Context, string, string) (net.Conn, error) { return nil, errNoNameServer },
	}
	os.Setenv("GOPROXY", "off")
	os.Setenv("QUORUMLOCK_PULL", cmp.Or(os.Getenv("QUORUMLOCK_PULL"), "0"))
}
