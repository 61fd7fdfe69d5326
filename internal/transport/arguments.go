package transport

import (
	"slices"
	"strconv"
	"time"
)

// arguments is a [Request] encoded for scripts/batch.lua. [Masters.prepare] computes it once for
// all masters.
type arguments struct {
	// key is the lock's key, or the slot's key if the request carries a token and applies to a
	// single known slot.
	key string

	// counterKey is the second key for requests that carry a token.
	counterKey string

	// waitersKey is the second key for requests without a token. It is also computed for an
	// acquire, so that the matching release can reuse it.
	waitersKey string

	// kindKeys holds the extra keys needed for slots and readers, or those that a [LastSlotRequest]
	// reads. It is nil if the script sees an ordinary lock; see kindInScript.
	kindKeys []any

	// action tells the script what to do, for example "extend 17 short". It omits the
	// batch-dependent fields, which actionIn adds.
	action string

	// lifetimes holds the TTL and retention. It is nil for requests without a token.
	lifetimes *lifetimes

	// boxed holds the strings passed in the command.
	boxed boxed
}

// boxed holds a request's strings as the interface values that go-redis expects. Each conversion
// allocates, so it is done once for all masters.
type boxed struct{ key, secondKey, value, action any }

// boxedHash is scriptHash as an interface value, which saves an allocation per command.
var boxedHash any = scriptHash

// lifetimes holds a request's TTL and retention, both as durations and as strings.
type lifetimes struct {
	// ttl and retention are copies of the request's fields.
	ttl, retention time.Duration

	// ttlDigits and retentionDigits are the same durations formatted in milliseconds.
	ttlDigits, retentionDigits any
}

// noLifetimes is returned by commonLifetimes when no request in a batch has a TTL and retention.
var noLifetimes = &lifetimes{ttlDigits: "", retentionDigits: ""}

// prepare computes the script arguments for r, unless that has already been done.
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
	if r.Op.hasToken() {
		r.lifetimes = m.lifetimesOf(r)
	}
	kind := r.kindInScript()
	r.key = r.Name
	if kind != (Kind{}) {
		r.kindKeys = r.Kind.keys(r.Name)
	} else if r.Slot > 0 {
		r.key = SlotKey(r.Name, int(r.Slot))
		r.counterKey = CounterKey(r.key)
	}
	plain := kind == (Kind{}) && r.Ticket == "" && r.Keep == 0 && r.Bound == 0 && r.Spare == 0
	switch {
	case plain && r.Op == OpAcquire: // the action is just the token
	case plain && r.Op == OpRelease:
		r.action = r.plainRelease()
	default:
		r.action = r.formatAction()
	}
	if r.Op.hasToken() {
		r.boxed = boxed{r.key, r.counterKey, r.Value, r.action}
	} else {
		r.boxed = boxed{r.Name, r.waitersKey, r.Value, r.action}
	}
}

// prepareAcquire sets counterKey, waitersKey and action for an acquire, using a single allocation
// for all three strings. The action is just the proposed token, which is all the script needs for
// an ordinary acquire.
func (r *Request) prepareAcquire() {
	var buffer [256]byte // enough for usual names; a larger one would make new goroutines grow their stacks
	texts := appendSecondKey(buffer[:0], r.Name, waitersSuffix)
	counterAt := len(texts)
	texts = appendSecondKey(texts, r.Name, CounterSuffix)
	tokenAt := len(texts)
	all := string(strconv.AppendInt(texts, r.Token, 10))
	r.waitersKey, r.counterKey, r.action = all[:counterAt], all[counterAt:tokenAt], all[tokenAt:]
}

// lifetimesOf returns r's TTL and retention. Most requests use the same values, so the previous
// result is cached.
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

// plainRelease returns the action for an ordinary release. Unlike formatAction, it does not
// allocate.
func (r *Request) plainRelease() string {
	if !r.Wake {
		return "release"
	}
	return "release wake"
}

// formatAction returns the full action for r, such as "extend 17 short": the operation, the token
// and every field that is set, except those that actionIn adds. The fields are listed in
// scripts/batch.lua.
func (r *Request) formatAction() string {
	text := append(make([]byte, 0, 160), r.Op.String()...)
	add := func(present bool, field, value string) {
		if present {
			text = append(append(append(text, ' '), field...), value...)
		}
	}
	add(r.Op.hasToken(), "", strconv.FormatInt(r.Token, 10))
	add(r.Spare > 0, "spare=", strconv.Itoa(int(r.Spare)))
	add(r.Ticket != "", "ticket=", r.Ticket)
	add(r.Op == OpWait && r.TTL > 0, "limit=", milliseconds(r.TTL))
	add(r.Op == OpWait && r.Token > 0, "time=", strconv.FormatInt(r.Token, 10))
	add(r.Wake || r.Keep > 0, "wake", "")
	add(r.Keep > 0, "keep=", milliseconds(r.Keep))
	add(r.Keep > 0 && r.Failed, "failed", "")
	kind := r.kindInScript()
	add(kind.Slots > 0, "slots=", strconv.Itoa(int(kind.Slots)))
	add(kind.Slots > 0, "slot=", strconv.Itoa(int(kind.Slot)))
	add(r.AnySlot, "any_slot", "")
	add(r.Shared, "reader", "")
	add(r.Joins, "joins", "")
	add(r.EarliestTime() > 0, "earliest=", strconv.FormatInt(r.EarliestTime(), 10))
	add(r.SkipBound() > 0, "bound=", strconv.FormatInt(r.SkipBound(), 10))
	add(r.MinUptime > 0, "min_uptime=", strconv.Itoa(int(r.MinUptime/time.Second)))
	add(r.Short, "short", "")
	add(r.Lapsed && (r.Op == OpRevoke || r.Op == OpRecord), "finished", "")
	return string(text)
}

// footerFor returns the script argument that selects the last line of the reply: "uptime" for the
// master's time and uptime, "time" for the time alone, or "" to omit the line.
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

// scriptCommand returns the command that runs the script for a batch, using EVAL if text is true
// and EVALSHA otherwise. Application hooks may inspect, modify or retain the command, so it is laid
// out like go-redis's own script calls and shares no memory with other commands.
func scriptCommand(batch []Call, text bool) []any {
	args := append(make([]any, 0, 6+4*len(batch)), "evalsha", boxedHash, nil)
	if text {
		args[0], args[1] = "eval", script
	}
	args = appendKeys(args, batch)
	args[2] = len(args) - 3 // the number of keys

	common := commonLifetimes(batch)
	keysBefore := 2 * len(batch)
	for i := range batch {
		r := batch[i].Request
		args = append(args, r.boxed.value, r.actionIn(common, keysBefore))
		keysBefore += len(r.kindKeys)
	}
	if slices.ContainsFunc(batch, needsTime) {
		args = append(args, common.ttlDigits, common.retentionDigits, footerFor(batch))
	}
	return args
}

// appendKeys appends a batch's keys to args: two per request, followed by all extra keys.
func appendKeys(args []any, batch []Call) []any {
	for i := range batch {
		args = append(args, batch[i].boxed.key, batch[i].boxed.secondKey)
	}
	for i := range batch {
		args = append(args, batch[i].kindKeys...)
	}
	return args
}

// commonLifetimes returns the first TTL and retention found in the batch. The command sends them
// once, as the default for all of its requests.
func commonLifetimes(batch []Call) *lifetimes {
	for i := range batch {
		if l := batch[i].lifetimes; l != nil {
			return l
		}
	}
	return noLifetimes
}

// actionIn returns r's action with the batch-dependent fields added. These are the TTL and
// retention, if they differ from the batch default in common, and for slots and readers the index
// of r's extra keys, which follow keysBefore other keys in the command.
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
	// r.action may be a bare token, which the script's fast path expects to have no fields.
	return r.formatAction() + more
}
