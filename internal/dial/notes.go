package dial

import (
	"strings"

	"github.com/redis/go-redis/v9"
)

// EmptyHostWarning completes a sentence that begins with the name of a master.
const EmptyHostWarning = "its URL has an empty host, perhaps from a variable that is not set; " +
	"an empty host means localhost, so each machine may lock on a Redis of its own"

// A URLError says what is wrong with the URL of a master.
type URLError string

func (e URLError) Error() string { return string(e) }

// Notes say what the options of a go-redis client would not show. They are in NodeAddress, which
// go-redis needs only for maintenance notifications, and those are off.
const (
	emptyHostNote = "(empty host)" // go-redis turns it into localhost
	ownDialerNote = "(own dialer)"
)

// NoteEmptyHost notes in the options that their URL lacks a host.
func NoteEmptyHost(o *redis.Options) { o.NodeAddress += emptyHostNote }

// HasEmptyHost reports whether the options have the note of [NoteEmptyHost].
func HasEmptyHost(o *redis.Options) bool { return strings.Contains(o.NodeAddress, emptyHostNote) }

// Apply makes d the dialer of the options.
func (d Dialer) Apply(o *redis.Options) {
	o.Dialer = d.Dial
	o.NodeAddress += ownDialerNote
}

// HasDialer reports whether the options come from [Dialer.Apply].
func HasDialer(o *redis.Options) bool { return strings.Contains(o.NodeAddress, ownDialerNote) }
