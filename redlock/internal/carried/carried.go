// Package carried lets package fence see which locks a context carries.
package carried

import "context"

// A SharedToken is a key for ctx.Value. A context has a value for this key if it carries a reader's
// lock with this token.
type SharedToken int64

// A Lock is a lock that a context carries.
type Lock struct {
	// Name is the name of the lock.
	Name string

	// Slot is the holder's slot, or 0 for a lock without slots.
	Slot int

	// Token is the lock's fencing token.
	Token int64

	// Released is set if the holder is known to have released the lock.
	Released bool
}

// A Carrier is a context that adds locks to those of its parent. ctx.Value returns it for [Key].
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
