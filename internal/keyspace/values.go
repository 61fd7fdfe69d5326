package keyspace

import (
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// OwnerOf returns the owner that follows the random part of a lock value, or "" if value is not in
// that format. The owner keeps the suffix of its state, but not the mark of a failed job.
func OwnerOf(value string) string {
	random, owner, _ := strings.Cut(value, " ")
	if !IsRandomPart(random) || !ValidOwner(transport.Unsuffixed(owner)) {
		return ""
	}
	if IsFailed(owner) {
		return transport.Unsuffixed(owner) + transport.KeptSuffix
	}
	return owner
}

// IsRandomPart reports whether text has the form of the random prefix of a lock value. A stored
// value without an owner consists of that prefix alone and is indistinguishable from a SHA-1 hash,
// so only a matching counter identifies such a key as a lock.
func IsRandomPart(text string) bool {
	return len(text) == 40 && strings.Trim(text, "0123456789abcdef") == ""
}

// IsKept reports whether value belongs to a holder that has finished but whose key is being kept
// for its minimum hold.
func IsKept(value string) bool { return strings.HasSuffix(value, transport.KeptSuffix) }

// IsFailed reports whether value is kept for the minimum hold of a job that has failed.
func IsFailed(value string) bool { return strings.HasSuffix(value, transport.FailedSuffix) }

// IsRevoked reports whether value belongs to a revoked holder.
func IsRevoked(value string) bool { return strings.HasSuffix(value, transport.RevokedSuffix) }

// MaxOwnerLen is the maximum length of an owner name, in bytes.
const MaxOwnerLen = 128

// ValidOwner reports whether name can be stored as the owner in a lock value.
func ValidOwner(name string) bool {
	return name != "" && len(name) <= MaxOwnerLen && utf8.ValidString(name) &&
		!strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) })
}

// startLen is the number of leading bytes that looksLikeLock needs: the random part and the space
// after it.
const startLen = 41

var lockStart = regexp.MustCompile(`^([0-9a-f]{40}( |$)|` + transport.ReservedPrefix + `\d{16}|` + transport.SharedHolder + `\n\d+ )`)

// looksLikeLock reports whether text begins like a value that a client or master stores in a lock
// key.
func looksLikeLock(text string) bool { return lockStart.MatchString(text) }
