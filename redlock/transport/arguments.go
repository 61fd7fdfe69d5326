package transport

import (
	"slices"
	"strconv"
	"time"
)

// arguments holds a [Request] in the form that scripts/batch.lua takes. [Masters.prepare] computes
// it once for all masters.
type arguments struct {
	// key is the key of the lock. If a request concerns only one known slot, key is the key of that
	// slot.
	key string

	// counterKey is the second key of a request that has a token.
	counterKey string

	// waitersKey is the second key of a request that has no token. An acquire computes it too, so
	// that its release need not.
	waitersKey string

	// kindKeys has the further keys that slots and readers need, and is nil for an ordinary lock.
	// It is a pointer, because a Request with a slice would not be comparable.
	kindKeys *[]any

	// action is the text that tells the script what to do, such as "extend 17 short". It lacks the
	// fields that depend on the batch, which actionIn adds.
	action string

	// lifetimes has the TTL and the retention. It is nil if the request has no token.
	lifetimes *lifetimes

	// boxed has the strings that go into the command.
	boxed boxed
}

// furtherKeys returns the keys that a request for slots or readers needs in addition to the two
// keys of every request. It returns nil for an ordinary lock.
func (a *arguments) furtherKeys() []any {
	if a.kindKeys == nil {
		return nil
	}
	return *a.kindKeys
}

// boxed holds the strings of a request as interface values, which is how go-redis takes them. Each
// conversion allocates, so the request converts them once for all masters.
type boxed struct{ key, secondKey, value, action any }

// boxedHash is the hash of the script as an interface value, which saves each command an
// allocation.
var boxedHash any = scriptHash

// lifetimes holds the TTL and the retention of a request, both as durations and as texts.
type lifetimes struct {
	// ttl and retention are copies of the request's fields.
	ttl, retention time.Duration

	// ttlDigits and retentionDigits are the same times in milliseconds, as strings for the command.
	ttlDigits, retentionDigits any
}

// noLifetimes is what commonLifetimes returns if no request of a batch has a TTL and a retention.
var noLifetimes = &lifetimes{ttlDigits: "", retentionDigits: ""}

// prepare computes the script's arguments for a request. It does nothing if the request already has
// them.
func (m *Masters) prepare(r *Request) {
	if r.action != "" {
		return
	}
	switch {
	case r.Op == OpAcquire:
		r.prepareAcquire()
	case r.Op.hasToken():
		r.counterKey = CounterKey(r.Name)
	case r.waitersKey == "":
		r.waitersKey = WaitersKey(r.Name)
	}
	if r.Strict {
		r.counterKey, r.Retention = SharedCounterKey(r.Name), 0
	}
	if r.Op.hasToken() {
		r.lifetimes = m.lifetimesOf(r)
	}
	kind := r.kindInScript()
	r.key = r.Name
	if kind != (Kind{}) {
		r.kindKeys = new(r.Kind.keys(r.Name))
	} else if r.Slot > 0 {
		r.key = SlotKey(r.Name, int(r.Slot))
		r.counterKey = CounterKey(r.key)
	}
	plain := kind == (Kind{}) && r.Ticket == "" && r.Keep == 0 && r.Bound == 0 && !r.Strict
	switch {
	case plain && r.Op == OpAcquire: // the token is enough
	case plain && r.Op == OpRelease:
		r.action = r.plainRelease()
	default:
		r.action = r.spellOut()
	}
	if r.Op.hasToken() {
		r.boxed = boxed{r.key, r.counterKey, r.Value, r.action}
	} else {
		r.boxed = boxed{r.Name, r.waitersKey, r.Value, r.action}
	}
}

// prepareAcquire sets the fields counterKey, waitersKey and action of an acquire, with one
// allocation for all three strings. It sets action to the proposed token, which is all that the
// script needs for an ordinary acquire.
func (r *Request) prepareAcquire() {
	var buffer [2*(512+10) + 20]byte
	texts := appendSecondKey(buffer[:0], r.Name, waitersSuffix)
	counter := len(texts)
	texts = appendSecondKey(texts, r.Name, CounterSuffix)
	token := len(texts)
	all := string(strconv.AppendInt(texts, r.Token, 10))
	r.waitersKey, r.counterKey, r.action = all[:counter], all[counter:token], all[token:]
}

// lifetimesOf returns the TTL and the retention of a request. Most requests have the same ones, so
// lifetimesOf reuses the result for the previous request if it fits.
func (m *Masters) lifetimesOf(r *Request) *lifetimes {
	l := m.lastLifetimes.Load()
	if l == nil || l.ttl != r.TTL || l.retention != r.Retention {
		l = &lifetimes{r.TTL, r.Retention, milliseconds(r.TTL), milliseconds(r.Retention)}
		m.lastLifetimes.Store(l)
	}
	return l
}

// milliseconds returns d as a decimal number of whole milliseconds.
func milliseconds(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }

// plainRelease returns the action of an ordinary release, which is the text that tells the script
// what to do. Unlike spellOut, it returns a constant, and so needs no allocation.
func (r *Request) plainRelease() string {
	switch {
	case !r.Wake:
		return "release"
	case r.Announce && r.Yield:
		return "release wake announce yield"
	case r.Announce:
		return "release wake announce"
	}
	return "release wake"
}

// spellOut returns the text that tells the script what to do for a request, such as "extend 17
// short". The text has the operation, the token, and each field that is set. scripts/batch.lua
// lists the fields.
func (r *Request) spellOut() string {
	text := append(make([]byte, 0, 160), r.Op.String()...)
	add := func(present bool, field, value string) {
		if present {
			text = append(append(append(text, ' '), field...), value...)
		}
	}
	add(r.Op.hasToken(), "", strconv.FormatInt(r.Token, 10))
	add(r.Ticket != "", "ticket=", r.Ticket)
	add(r.Op == OpWait && r.TTL > 0, "limit=", milliseconds(r.TTL))
	add(r.Op == OpWait && r.Token > 0, "time=", strconv.FormatInt(r.Token, 10))
	add(r.Wake || r.Keep > 0, "wake", "")
	add(r.Keep > 0, "keep=", milliseconds(r.Keep))
	kind := r.kindInScript()
	add(kind.Slots > 0, "slots=", strconv.Itoa(int(kind.Slots)))
	add(kind.Slots > 0, "slot=", strconv.Itoa(int(kind.Slot)))
	add(r.AnySlot, "any_slot", "")
	add(r.Shared, "reader", "")
	add(r.Joins, "joins", "")
	add(r.EarliestTime() > 0, "earliest=", strconv.FormatInt(r.EarliestTime(), 10))
	add(r.SkipBound() > 0, "bound=", strconv.FormatInt(r.SkipBound(), 10))
	add(r.MinUptime > 0, "min_uptime=", strconv.Itoa(int(r.MinUptime/time.Second)))
	handsOver, wantsMessage := r.Wake && r.Keep == 0, r.Announce || r.Op == OpLeave
	add(handsOver && wantsMessage, "announce", "")
	add(r.Yield, "yield", "")
	add(r.Short, "short", "")
	add(r.Op == OpRevoke && r.Lapsed, "finished", "")
	add(r.Strict && r.Op.hasToken(), "strict", "")
	return string(text)
}

// footerFor returns the argument that tells the script what to put into the last line of its reply:
// "uptime" for the master's time and uptime, "time" for its time alone, or "" for no such line.
func footerFor(batch []Call) any {
	switch {
	case slices.ContainsFunc(batch, func(c Call) bool { return c.Uptime }):
		return "uptime"
	case slices.ContainsFunc(batch, func(c Call) bool { return c.WantsTime() }):
		return "time"
	}
	return ""
}

// needsTime reports whether the script must read the master's clock for this call.
func needsTime(c Call) bool { return c.Op.hasToken() || c.Shared || c.Uptime }

// scriptCommand returns the command that runs the script for a batch: EVAL if text is true, and
// otherwise EVALSHA. The application's hooks may read, change and keep the command. So it has the
// form that go-redis gives to script calls, and shares no memory with other commands.
func scriptCommand(batch []Call, text bool) []any {
	args := append(make([]any, 0, 6+4*len(batch)), "evalsha", boxedHash, nil)
	if text {
		args[0], args[1] = "eval", script
	}
	args = appendKeys(args, batch)
	args[2] = len(args) - 3

	common := commonLifetimes(batch)
	keysBefore := 2 * len(batch)
	for i := range batch {
		r := batch[i].Request
		args = append(args, r.boxed.value, r.actionIn(common, keysBefore))
		keysBefore += len(r.furtherKeys())
	}
	if slices.ContainsFunc(batch, needsTime) {
		args = append(args, common.ttlDigits, common.retentionDigits, footerFor(batch))
	}
	return args
}

// appendKeys appends the keys of a batch: first two keys for each request, and then all further
// keys.
func appendKeys(args []any, batch []Call) []any {
	for i := range batch {
		args = append(args, batch[i].boxed.key, batch[i].boxed.secondKey)
	}
	for i := range batch {
		args = append(args, batch[i].furtherKeys()...)
	}
	return args
}

// commonLifetimes returns the TTL and the retention of the first request in the batch that has
// them. The command states these two times once, as the default for all its requests.
func commonLifetimes(batch []Call) *lifetimes {
	for i := range batch {
		if l := batch[i].lifetimes; l != nil {
			return l
		}
	}
	return noLifetimes
}

// actionIn returns the text that tells the script what to do for a request, with the fields that
// depend on the request's batch. It adds the TTL and the retention if they differ from common, the
// batch's default. For slots and readers, it adds the position of the request's additional keys,
// which keysBefore other keys precede in the command.
func (r *Request) actionIn(common *lifetimes, keysBefore int) any {
	var more string
	if r.lifetimes != nil && *r.lifetimes != *common {
		more = " lease=" + milliseconds(r.lifetimes.ttl) + " retention=" + milliseconds(r.lifetimes.retention)
	}
	if r.kindKeys != nil {
		more += " keys=" + strconv.Itoa(keysBefore+1)
	}
	if more == "" {
		return r.boxed.action
	}
	return r.spellOut() + more
}
