package lockctx

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"strconv"
	"strings"
)

// A holder tells apart two grants that have the same token. It is the token, a hyphen and 16 hex
// digits, such as 1796131690326815-3f786850e387550f. Guards store it, so the format must never
// change.
//
// The holder begins with the token, because a client that sends no holder raises a guard's token
// and leaves the stored holder in place. A holder therefore counts only for the token that it
// begins with.
const holderDigits = 16

// These are environment variables in which redlock run describes the lock to its job.
const (
	HolderVar = "REDLOCK_HOLDER"
	SharedVar = "REDLOCK_SHARED"
	TokenVar  = "REDLOCK_TOKEN"
)

// NewHolder returns the holder of a grant whose key has the given value. The value is hashed,
// because any client that knows it can release the lock.
func NewHolder(token int64, value string) string {
	sum := sha256.Sum256([]byte(value))
	return strconv.FormatInt(token, 10) + "-" + hex.EncodeToString(sum[:holderDigits/2])
}

// IsHolderOf reports whether text is a well-formed holder of token.
func IsHolderOf(text string, token int64) bool {
	digits, ok := strings.CutPrefix(text, strconv.FormatInt(token, 10)+"-")
	return ok && len(digits) == holderDigits && strings.Trim(digits, "0123456789abcdef") == ""
}

// A forwardedKey is the context key for the holder of a token that came from another process.
type forwardedKey int64

// WithHolder returns a copy of ctx in which token has the given holder, which another process has
// sent. It returns ctx itself unless holder is a holder of token.
func WithHolder(ctx context.Context, token int64, holder string) context.Context {
	if !IsHolderOf(holder, token) {
		return ctx
	}
	return context.WithValue(ctx, forwardedKey(token), strings.Clone(holder))
}

// Forwarded returns the holder that [WithHolder] has given to token, or "".
func Forwarded(ctx context.Context, token int64) string {
	holder, _ := ctx.Value(forwardedKey(token)).(string)
	return holder
}
