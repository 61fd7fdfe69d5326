package dial

import "github.com/redis/go-redis/v9"

// EmptyHostWarning completes a sentence that begins with the name of a master.
const EmptyHostWarning = "its URL has an empty host, perhaps from a variable that is not set; " +
	"an empty host means localhost, so each machine may lock on a Redis of its own"

// go-redis turns an empty host into localhost, so the options would not show what the URL had. The
// note is in NodeAddress, which go-redis needs only for maintenance notifications, and those are off.
const emptyHostNote = "empty host"

// NoteEmptyHost notes in the options that their URL lacks a host.
func NoteEmptyHost(o *redis.Options) { o.NodeAddress = emptyHostNote }

// HasEmptyHost reports whether the options have the note of [NoteEmptyHost].
func HasEmptyHost(o *redis.Options) bool { return o.NodeAddress == emptyHostNote }
