package transport

import "strings"

// notePrefix detects any prefix that application hooks add to keys, by comparing a key before and
// after the hooks ran. The prefix matters because it can change a lock's shard and appears in the
// master's messages.
func (e *endpoint) notePrefix(before, after any) {
	if key, ok := after.(string); ok && key != before {
		if prefix, ok := strings.CutSuffix(key, before.(string)); ok {
			e.keyPrefix.Store(prefix)
		}
	}
}

// keyOf returns a lock's key as the server sees it. The prefix is unknown until a call has gone
// through the hooks, so until then keyOf returns the bare name.
func (e *endpoint) keyOf(name string) string {
	prefix, _ := e.keyPrefix.Load().(string)
	return prefix + name
}
