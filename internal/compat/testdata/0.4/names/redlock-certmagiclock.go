package names

import (
	"github.com/quorumlock/quorumlock/redlock"
	. "github.com/quorumlock/quorumlock/redlock/certmagiclock"
	"github.com/caddyserver/certmagic"
)

var _ func(certmagic.Storage, *redlock.Client, ...redlock.Option) certmagic.Storage = New
