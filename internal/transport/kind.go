package transport

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// A Kind specifies how many clients may hold a lock. The zero value is an ordinary, exclusive lock.
type Kind struct {
	// Shared is true if the client is a reader, which shares the lock with other readers.
	Shared bool

	// OnlySlot is true if the client has no keys outside Slot, so the master need not read the
	// other slots.
	OnlySlot bool

	// Slots is the number of slots, each of which can have its own holder, or 0 for a lock without
	// slots.
	Slots int16

	// Slot is the slot that the request applies to. With [Request.AnySlot], it is the slot that the
	// master tries first.
	Slot int16
}

// cost estimates the work that r causes a master, relative to a request for an ordinary lock.
func (r *Request) cost() int {
	k := r.kindInScript()
	if k.Shared {
		return 5
	}
	return 1 + int(k.Slots)/4
}

// kindInScript returns the kind of lock presented to the script, which is usually r.Kind.
//
// A request for a single known slot should not make the script read every slot, however. If it
// carries a token, it is presented as an ordinary lock that uses the slot's keys. Otherwise it is
// presented as a one-slot lock, because it also needs the wait list that all slots share.
func (r *Request) kindInScript() Kind {
	knowsSlot := r.OnlySlot || r.Op == OpConfirm || r.Op == OpExtend
	switch {
	case r.Slots == 0 || !knowsSlot:
		return r.Kind
	case r.Op.hasToken():
		return Kind{}
	}
	return Kind{Slots: 1}
}

// PerBatch returns how many requests of this kind fit in one batch. A batch of [Request.Slow]
// requests has no such limit.
func (k Kind) PerBatch() int {
	cost := (&Request{Kind: k}).cost()
	return (maxBatch + cost - 1) / cost
}

// A Survey describes the state of all of a lock's slots on one master.
type Survey struct {
	// Offered is the slot that the master granted, or would grant to the waiter. It is -1 if there
	// is none.
	Offered int16

	// Holders lists the value of each slot's key, or "" for slots available to the client.
	Holders []string
}

// SlotKey returns a slot's key: the lock name for slot 0, and {name}:slot:N for the others. Each
// slot has its own counter, stored under the [CounterKey] of this key.
func SlotKey(name string, slot int) string {
	if slot == 0 {
		return name
	}
	return string(appendSecondKey(nil, name, ":slot:"+strconv.Itoa(slot)))
}

// LastSharedKey returns the key {name}:fence:shared, under which a master keeps the readers' token
// for one second after the last reader leaves.
func LastSharedKey(name string) string { return CounterKey(name) + ":shared" }

// SharedHolder is the holder reported in replies while readers share the lock. It is also the first
// line of the encoded form of [Readers].
const SharedHolder = "shared"

// Readers is the value of a lock's key while readers share it. The encoding is described in
// scripts/readers.lua.
type Readers struct {
	// Token is the fencing token shared by the readers.
	Token Token

	// Gate is the time until which waiting writers have priority over new readers, on the master's
	// clock.
	Gate time.Time

	// Entries lists the readers, starting with the one that expires last. Some may have expired
	// already.
	Entries []Reader
}

// A Reader is one holder of a shared lock on one master.
type Reader struct {
	// Value identifies the reader, just as the key's value identifies an exclusive holder.
	Value string

	// End is the time at which the entry expires, on the master's clock.
	End time.Time

	// Marked is true if the list was open to new readers at the time of this reader's last request.
	// It stays open as long as any entry is marked, even if the master's counter increases.
	Marked bool
}

// mark is the prefix of a marked entry's value in the encoded list.
const mark = "+"

// ParseReaders decodes the value of a lock's key and reports whether it is a valid reader list.
func ParseReaders(value string) (r Readers, ok bool) {
	value, ok = strings.CutPrefix(value, SharedHolder+"\n")
	if !ok {
		return r, false
	}
	lines := strings.Split(value, "\n")
	token, priority, _ := strings.Cut(lines[0], " ")
	number := func(digits string) int64 {
		n, err := strconv.ParseInt(digits, 10, 64)
		ok = ok && err == nil
		return n
	}
	r.Token, r.Gate = number(token), time.UnixMilli(number(priority))
	for _, line := range lines[1:] {
		value, end, _ := strings.Cut(line, "\t")
		value, marked := strings.CutPrefix(value, mark)
		r.Entries = append(r.Entries, Reader{value, time.UnixMilli(number(end)), marked})
	}
	return r, ok
}

// String returns the list as a master stores it in the lock's key.
func (r Readers) String() string {
	text := fmt.Appendf(nil, "%s\n%d %d", SharedHolder, r.Token, r.Gate.UnixMilli())
	for _, e := range r.Entries {
		if e.Marked {
			e.Value = mark + e.Value
		}
		text = fmt.Appendf(text, "\n%s\t%d", e.Value, e.End.UnixMilli())
	}
	return string(text)
}

// keys returns the extra keys needed for readers or slots, beyond the two that every request uses.
// The first is the wait list.
func (k Kind) keys(name string) []any {
	keys := []any{WaitersKey(name)}
	if k.Shared {
		return append(keys, LastSharedKey(name))
	}
	first, end := 0, int(k.Slots)
	if k.OnlySlot {
		first, end = int(k.Slot), int(k.Slot)+1
	}
	for slot := first; slot < end; slot++ {
		key := SlotKey(name, slot)
		keys = append(keys, key, CounterKey(key))
	}
	return keys
}
