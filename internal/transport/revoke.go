package transport

import "strings"

// RevokedSuffix is appended to a revoked holder's value, in the lock's key or in a reader's entry.
// After that, the only request from the holder that still matches is a release.
const RevokedSuffix = " (revoked)"

// Unsuffixed returns the value that the holder originally set, without [FailedSuffix], [KeptSuffix]
// or [RevokedSuffix].
func Unsuffixed(value string) string {
	for _, suffix := range [...]string{FailedSuffix, KeptSuffix, RevokedSuffix} {
		if value, found := strings.CutSuffix(value, suffix); found {
			return value
		}
	}
	return value
}

// RevokeRequest returns a request that revokes the holder with the given value. If finished is
// true, the master also deletes the key, which is safe only if the holder has finished its work.
// Finding the value with [KeptSuffix] on a master proves that, since only the holder's own release
// appends the suffix.
func RevokeRequest(kind Kind, name, value string, finished bool) Request {
	return Request{
		Op:     OpRevoke,
		Kind:   kind,
		Name:   name,
		Value:  value,
		Lapsed: finished,
		Wake:   true,
	}
}
