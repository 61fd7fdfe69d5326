// Package carried lets package fence see which locks a context carries.
package carried

// A SharedToken is a key for which a context has a value if it carries a shared lock with this token.
type SharedToken int64
