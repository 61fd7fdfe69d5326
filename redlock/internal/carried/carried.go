// Package carried lets package fence see which locks a context carries.
package carried

import "context"

// A SharedToken is a key for which a context has a value if it carries a shared lock with this token.
type SharedToken int64

// A Lock is a lock that a context carries.
type Lock struct {
	Name     string
	Slot     int
	Token    int64
	Released bool // the holder is known to have released it
}

// A Carrier is the value for [Key] in a context that adds locks to those of its parent.
type Carrier interface {
	// Carried returns the locks that the context adds, and its parent.
	Carried() (locks []Lock, parent context.Context)
}

// Key is the key of the innermost [Carrier] of a context.
type Key struct{}

// Locks returns the locks of all clients that a context carries, the innermost first.
func Locks(ctx context.Context) []Lock {
	var all []Lock
	for {
		carrier, ok := ctx.Value(Key{}).(Carrier)
		if !ok {
			return all
		}
		locks, parent := carrier.Carried()
		all, ctx = append(all, locks...), parent
	}
}
