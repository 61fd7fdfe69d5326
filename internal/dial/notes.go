package dial

import (
	"strings"

	"github.com/redis/go-redis/v9"
)

// EmptyHostWarning is the warning for a URL with no host. It is meant to follow the master's name.
const EmptyHostWarning = "its URL has an empty host, perhaps from an unset variable; " +
	"an empty host means localhost, so each machine may lock on its own Redis"

// A URLError describes a problem with a master's URL.
type URLError string

func (e URLError) Error() string { return string(e) }

// These notes record facts that cannot otherwise be recovered from a go-redis client's options.
// They are appended to NodeAddress, which go-redis uses only for maintenance notifications, a
// feature we disable.
const (
	emptyHostNote = "(empty host)" // go-redis replaces an empty host with localhost
	ownDialerNote = "(own dialer)"
)

// NoteEmptyHost records that o was parsed from a URL with no host.
func NoteEmptyHost(o *redis.Options) { o.NodeAddress += emptyHostNote }

// HasEmptyHost reports whether o was marked by [NoteEmptyHost].
func HasEmptyHost(o *redis.Options) bool { return strings.Contains(o.NodeAddress, emptyHostNote) }

// Apply configures o to dial with d.
func (d Dialer) Apply(o *redis.Options) {
	o.Dialer = d.Dial
	o.NodeAddress += ownDialerNote
}

// HasDialer reports whether o was configured by [Dialer.Apply].
func HasDialer(o *redis.Options) bool { return strings.Contains(o.NodeAddress, ownDialerNote) }
