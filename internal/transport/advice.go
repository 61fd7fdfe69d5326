package transport

// operatorAdvice maps each kind of failure that persists until an operator intervenes to its
// remedy.
var operatorAdvice = map[Cause]string{
	CauseWrongType:     "has unrelated data under the lock's key or its counter's key; move that data to another key, or rename the lock",
	CauseNoRights:      "denies this user a permission required for locking",
	CauseClosed:        "its go-redis client is closed; close it only after closing the lock client",
	CauseCrossSlot:     "is a cluster, where a name with a closing brace or with a hook's prefix needs a hash tag; rename the lock, as in {order}:1",
	CauseWrongPassword: "rejected this client's username or password; correct them",
	CauseNoPassword:    "requires a password, but this client has none; set one (in a URL, after a colon, as in :PASSWORD@host; with master_name, use the password parameter)",
	CauseBadCounter:    "has unrelated data under the lock's counter key; move that data to another key",
}

// Advice returns what an operator can do about a server error, or "" if the error may clear up
// on its own.
func Advice(err error) string { return operatorAdvice[CauseOf(err)] }

// NeedsOperator reports whether a master's error will persist until an operator intervenes.
func NeedsOperator(err error) bool { return Advice(err) != "" }
