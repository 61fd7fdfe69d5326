package transport

import "strings"

// Counter returns the key of the lock's counter.
func (r *Request) Counter() string {
	if r.counterKey != "" {
		return r.counterKey
	}
	return CounterKey(r.Name)
}

// Waiters returns the key of the lock's wait list.
func (r *Request) Waiters() string {
	if r.waitersKey != "" {
		return r.waitersKey
	}
	return WaitersKey(r.Name)
}

// CounterKey returns the key of a lock's counter: {name}:fence, or name:fence if the name already
// contains a hash tag. This places the lock and its counter in the same Redis Cluster hash slot,
// unless the name contains a closing brace but no hash tag. A cluster may refuse the keys for such
// a name.
func CounterKey(name string) string { return string(appendSecondKey(nil, name, CounterSuffix)) }

// WaitersKey returns the key of a lock's wait list, {name}:wait.
func WaitersKey(name string) string { return string(appendSecondKey(nil, name, waitersSuffix)) }

// IsWaitersKey reports whether a key is the [WaitersKey] of some lock.
func IsWaitersKey(key string) bool {
	name, ok := strings.CutSuffix(key, waitersSuffix)
	return ok && WaitersKey(name) == key
}

// CounterSuffix is the suffix of every counter key. Lock names must not end with it.
const CounterSuffix = ":fence"

// waitersSuffix is the suffix of every [WaitersKey].
const waitersSuffix = ":wait"

// appendSecondKey appends the key formed from name and suffix to text. It wraps name in braces
// unless it already contains a hash tag.
func appendSecondKey(text []byte, name, suffix string) []byte {
	if _, rest, ok := strings.Cut(name, "{"); ok && strings.IndexByte(rest, '}') > 0 {
		return append(append(text, name...), suffix...)
	}
	return append(append(append(append(text, '{'), name...), '}'), suffix...)
}
