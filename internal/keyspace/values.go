package keyspace

import (
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// OwnerOf returns the part of a value after the random one, or "" if the value has another form.
func OwnerOf(value string) string {
	random, owner, _ := strings.Cut(value, " ")
	if !IsRandomPart(random) || !ValidOwner(transport.Unsuffixed(owner)) {
		return ""
	}
	return owner
}

// IsRandomPart reports whether a text is the first part of a value. The values of version 0.1 have only that part, so they look like any
// SHA-1. Only a counter shows that such a key is a lock.
func IsRandomPart(text string) bool {
	return len(text) == 40 && strings.Trim(text, "0123456789abcdef") == ""
}

// IsKept reports whether a value is that of a holder that has finished, and whose key stays for its minimum hold.
func IsKept(value string) bool { return strings.HasSuffix(value, transport.KeptSuffix) }

// IsRevoked reports whether a value is that of a revoked holder.
func IsRevoked(value string) bool { return strings.HasSuffix(value, transport.RevokedSuffix) }

// MaxOwnerLen bounds the name of an owner, in bytes.
const MaxOwnerLen = 128

// ValidOwner reports whether a name can be part of a value.
func ValidOwner(name string) bool {
	return name != "" && len(name) <= MaxOwnerLen && utf8.ValidString(name) &&
		!strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) })
}

// startLen is how many bytes of a value startsAsLock needs.
const startLen = 41

var lockStart = regexp.MustCompile(`^([0-9a-f]{40}( |$)|` + transport.ReservedPrefix + `\d{16}|` + transport.SharedHolder + `\n\d+ )`)

// startsAsLock reports whether a text starts as the values do that clients and masters give to the key of a lock.
func startsAsLock(text string) bool { return lockStart.MatchString(text) }
