package transport

import "strings"

// notePrefix learns the prefix that the application's hooks add to keys, by comparing a key before
// and after the hooks. The prefix can change a lock's shard, and it appears in a master's messages.
func (e *endpoint) notePrefix(before, after any) {
	if key, ok := after.(string); ok && key != before {
		if prefix, ok := strings.CutSuffix(key, before.(string)); ok {
			e.keyPrefix.Store(prefix)
		}
	}
}

// keyOf returns a lock's key as the server sees it. Until a call has passed the hooks, the prefix
// is unknown, and keyOf returns the bare name.
func (e *endpoint) keyOf(name string) string {
	prefix, _ := e.keyPrefix.Load().(string)
	return prefix + name
}
