package transport

import (
	"slices"
	"strconv"
	"time"
)

// arguments is a [Request] as scripts/batch.lua takes it.
type arguments struct {
	key        string     // of the lock, or of the slot that stands for it
	counterKey string     // if the request has a token
	waitersKey string     // if it has none; an acquire keeps it for its release
	kindKeys   *[]any     // nil for an ordinary lock; with a slice, a Request would not be comparable
	action     string     // without the fields that depend on the batch
	lifetimes  *lifetimes // if the request has a token
	boxed      boxed
}

// furtherKeys returns the keys that the request needs beyond its first two.
func (a *arguments) furtherKeys() []any {
	if a.kindKeys == nil {
		return nil
	}
	return *a.kindKeys
}

// boxed has the strings of a request in interfaces. Each needs an allocation, so all masters share them.
type boxed struct{ key, secondKey, value, action any }

var boxedHash any = scriptHash

// lifetimes has the TTL and the retention of a request, and their texts in milliseconds.
type lifetimes struct {
	ttl, retention             time.Duration
	ttlDigits, retentionDigits any // strings, see boxed
}

// noLifetimes is for batches of requests without a TTL.
var noLifetimes = &lifetimes{ttlDigits: "", retentionDigits: ""}

// prepare sets the arguments of a request, once for all masters.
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
	if r.key = r.Name; kind != (Kind{}) {
		r.kindKeys = new(r.Kind.keys(r.Name))
	} else if r.Slot > 0 {
		r.key = SlotKey(r.Name, int(r.Slot))
		r.counterKey = CounterKey(r.key)
	}
	switch plain := kind == (Kind{}) && r.Ticket == "" && r.Keep == 0 && !r.Strict; {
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

// prepareAcquire sets both keys and the token as the action, with one allocation.
func (r *Request) prepareAcquire() {
	var buffer [2*(512+10) + 20]byte
	texts := appendSecondKey(buffer[:0], r.Name, waitersSuffix)
	counter := len(texts)
	texts = appendSecondKey(texts, r.Name, CounterSuffix)
	token := len(texts)
	all := string(strconv.AppendInt(texts, r.Token, 10))
	r.waitersKey, r.counterKey, r.action = all[:counter], all[counter:token], all[token:]
}

func (m *Masters) lifetimesOf(r *Request) *lifetimes {
	l := m.lastLifetimes.Load()
	if l == nil || l.ttl != r.TTL || l.retention != r.Retention {
		l = &lifetimes{r.TTL, r.Retention, milliseconds(r.TTL), milliseconds(r.Retention)}
		m.lastLifetimes.Store(l)
	}
	return l
}

func milliseconds(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }

// plainRelease is spellOut without an allocation.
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

// spellOut returns the action of a request.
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
	add(r.Bound > 0, "bound=", strconv.FormatInt(r.Bound, 10))
	add(r.MinUptime > 0, "min_uptime=", strconv.Itoa(int(r.MinUptime/time.Second)))
	handsOver, wantsMessage := r.Wake && r.Keep == 0, r.Announce || r.Op == OpLeave
	add(handsOver && wantsMessage, "announce", "")
	add(r.Yield, "yield", "")
	add(r.Short, "short", "")
	add(r.Op == OpRevoke && r.Lapsed, "finished", "")
	add(r.Strict && r.Op.hasToken(), "strict", "")
	return string(text)
}

// footerFor returns the argument that says what the footer of the reply must have. It is "" if the batch needs no footer.
func footerFor(batch []Call) any {
	switch {
	case slices.ContainsFunc(batch, func(c Call) bool { return c.Uptime }):
		return "uptime"
	case slices.ContainsFunc(batch, func(c Call) bool { return c.Op == OpAcquire }):
		return "time"
	}
	return ""
}

func needsTime(c Call) bool { return c.Op.hasToken() || c.Shared || c.Uptime }

// scriptCommand returns the command that runs the script for a batch. It has the form that go-redis gives to script calls, and shares no
// memory with other commands, because the application's hooks may read, change and keep it.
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

func appendKeys(args []any, batch []Call) []any {
	for i := range batch {
		args = append(args, batch[i].boxed.key, batch[i].boxed.secondKey)
	}
	for i := range batch {
		args = append(args, batch[i].furtherKeys()...)
	}
	return args
}

// commonLifetimes returns the lifetimes that the batch names once, for all requests that have them.
func commonLifetimes(batch []Call) *lifetimes {
	for i := range batch {
		if l := batch[i].lifetimes; l != nil {
			return l
		}
	}
	return noLifetimes
}

// actionIn returns the action of a request in a batch. keysBefore is the number of keys before its further keys.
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
