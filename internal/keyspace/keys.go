// Package keyspace reads what clients store on a master: it finds keys, and tells what a key, a value or a list of tickets means. Package
// transport writes these formats.
package keyspace

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// maxSlots is redlock.MaxSlots.
const maxSlots = 256

var sharedCounter = regexp.MustCompile(`^quorumlock:[0-9a-f]{3}:fence$`)

// IsCounter reports whether a key is named like a counter. No lock can have such a name.
func IsCounter(key string) bool { return strings.HasSuffix(key, transport.CounterSuffix) }

// IsSharedCounter reports whether a key is a result of [transport.SharedCounterKey].
func IsSharedCounter(key string) bool { return sharedCounter.MatchString(key) }

// CountedBy reverses [transport.CounterKey]. The locks a and {a} have the same counter, so it may return two names.
func CountedBy(counter string) (names []string) {
	tagged := strings.TrimSuffix(counter, transport.CounterSuffix)
	for _, name := range []string{tagged, strings.TrimSuffix(strings.TrimPrefix(tagged, "{"), "}")} {
		if transport.CounterKey(name) == counter {
			names = append(names, name)
		}
	}
	return names
}

// SlotOf reverses [transport.SlotKey]. The locks a and {a} have the same slots, and SlotOf returns a.
func SlotOf(key string) (name string, slot int) {
	const infix = ":slot:"
	if i := strings.LastIndex(key, infix); i >= 0 {
		slot, _ = strconv.Atoi(key[i+len(infix):])
		for _, name := range slices.Backward(CountedBy(key[:i] + transport.CounterSuffix)) {
			if slot > 0 && slot < maxSlots && transport.SlotKey(name, slot) == key {
				return name, slot
			}
		}
	}
	return key, 0
}

// Compare orders keys by their lock, and then by their slot.
func Compare(a, b string) int {
	nameA, slotA := SlotOf(a)
	nameB, slotB := SlotOf(b)
	return cmp.Or(cmp.Compare(nameA, nameB), cmp.Compare(slotA, slotB))
}
