package transport

import "strings"

// RevokedSuffix is what a revocation appends to the holder's value, in the lock's key or in a
// reader's entry. Of the holder's requests, only a release matches the new value.
const RevokedSuffix = " (revoked)"

// Unsuffixed returns a value as its holder has set it: without [KeptSuffix] or [RevokedSuffix].
func Unsuffixed(value string) string {
	if value, kept := strings.CutSuffix(value, KeptSuffix); kept {
		return value
	}
	return strings.TrimSuffix(value, RevokedSuffix)
}

// RevokeRequest returns the request that revokes the holder with this value. If finished is true,
// the master also deletes the key. That is safe only if the holder no longer works. A master proves
// this by showing the value with [KeptSuffix], which only the holder's release appends.
func RevokeRequest(kind Kind, name, value string, finished bool) Request {
	return Request{Op: OpRevoke, Kind: kind, Name: name, Value: value, Lapsed: finished, Wake: true, Announce: true}
}
