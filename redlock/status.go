package redlock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/redlock/diagnosis"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// Status reads the state of a lock. It takes nothing and writes nothing, and waits for each master until the master timeout. The lock
// may have changed when Status returns, so do not use the result in place of [Client.TryAcquire]. Its requests have their own queue, so
// those of locks do not wait for them. A cluster client that reads from replicas may show an earlier state.
//
// Masters do not store the number of slots. Status searches all possible slots to find those in use. [WithSlots] among the
// options of the call saves that, even with 1. The only other option is [WithMasterTimeout].
//
// If the state is [StateUnknown], the error matches ErrNoQuorum, and the status still has what each master has answered. Other errors
// match ErrInvalid or ctx's error.
func (c *Client) Status(ctx context.Context, name string, opts ...Option) (Status, error) {
	s, err := c.settingsFor(ctx, name, nil)
	if err != nil {
		return Status{}, err
	}
	given, err := givenOptions(opts, "Status takes only WithSlots and WithMasterTimeout", func(s *settings) { s.slots, s.timeout = 0, 0 })
	if err != nil {
		return Status{}, err
	}
	if s, err = s.apply(slices.Concat([]Option{WithExclusive(), WithSlots(s.slots)}, opts), false, c.core.masters.Len()); err != nil {
		return Status{}, err
	}
	c.core.beginWork()
	defer c.core.endWork()
	status := newStatusRead(c.core, s, name).status(ctx, given.slots == 0 && !s.strict)
	if ctx.Err() != nil {
		return Status{}, contextError(ctx, "status", name)
	}
	return status, status.err()
}

// givenOptions returns what the options of a call set. allowed clears the settings that have an effect on that call. Others are refused.
func givenOptions(opts []Option, refusal string, allowed func(*settings)) (given settings, err error) {
	for _, opt := range opts {
		if opt.set != nil {
			opt.set(&given)
		}
	}
	rest := given
	if allowed(&rest); !reflect.ValueOf(rest).IsZero() {
		return given, invalid("%s", refusal)
	}
	return given, nil
}

// A Status is what the masters say about a lock.
type Status struct {
	Name    string
	State   State        // StateHeld if any slot is held, and otherwise that of slot 0
	Holders []Holder     // of all slots, ordered by slot and owner
	Waiters int          // the clients in the masters' list; the callers of one client count as one
	Slots   []SlotStatus // up to the highest one that was used lately; a lock without slots has one
	Quorum  int
	Time    time.Time // on the masters' clocks
}

// A SlotStatus is the status of one slot, or of a lock without slots.
type SlotStatus struct {
	State      State
	Holders    []Holder       // several if they are readers, or if no holder has a quorum
	Holder     string         // as in [MasterStatus], if a quorum agrees
	Token      Token          // 0 if the masters cannot tell
	Left       time.Duration  // until fewer than a quorum have the key, unless it is extended; [NoLimit] or [UnknownLeft]
	GateClosed bool           // writer priority: a writer waits, so new readers wait too
	Masters    []MasterStatus // in the order of the client's masters
	Summary    string         // for people
}

// answered returns how many masters have shown the slot.
func (s SlotStatus) answered() (masters int) {
	for _, m := range s.Masters {
		if m.State != StateUnknown {
			masters++
		}
	}
	return masters
}

// A MasterStatus is what one master says about a slot.
type MasterStatus struct {
	Master  string
	State   State         // not StateSplit
	Holder  string        // as [OwnerOf] returns it; "shared" for readers; "unknown" without an owner; "" unless the state is StateHeld
	Left    time.Duration // until the key expires; [NoLimit] or [UnknownLeft]
	Counter Token         // the largest token that the master has counted, or 0
	Err     error         // why the state, Left or Counter is unknown
}

// UnknownLeft is the time that is left of a key that does not exist, or whose expiry the user may not read.
const UnknownLeft = transport.UnknownLife

// A State is the state of a lock.
type State string

const (
	StateFree     State = "free"     // a quorum has no key
	StateHeld     State = "held"     // a quorum has the key of one holder, or of readers with one token
	StateReserved State = "reserved" // a quorum keeps the lock for the client that has waited longest, for a moment after a release
	StateSplit    State = "split"    // no client has the lock, and none can get it until keys are released or expire
	StateUnknown  State = "unknown"  // the state depends on masters that have failed, or have a corrupt counter
)

// A Holder keeps other clients from a lock. It has a quorum if Masters is at least [Status.Quorum], or at least its own quorum if that is
// smaller, as during a change of the masters. Otherwise it may have one with masters that have failed, or it is part of a split
// of the masters that answer.
//
// A Holder of the kind [HolderReader] is an entry ([WithShared]). It stands for all readers of one client with that owner and TTL, for as
// long as they overlap. That includes readers that come after Status.
type Holder struct {
	Kind     HolderKind
	Owner    string // see [WithOwner]; "" for another program, and for version 0.1
	Slot     int
	Token    Token         // 0 if the masters cannot tell; in strict mode, the counter that locks share
	Left     time.Duration // of its lease or its minimum hold, unless it extends; [NoLimit] or [UnknownLeft]
	Masters  int           // that have its key
	Finished bool          // it has released the lock, and only its minimum hold is left
	Revoked  bool          // see [Client.Revoke]

	// Since is an estimate, because masters do not store it. It is the token read as a time, which is usually within 2 s of the grant.
	// For readers, it is the grant of the first of those that have overlapped. If a counter was ahead of the clocks, the grant was earlier.
	// If the token is unknown, the least counter of the holder's masters stands in for it, and the grant may have been earlier too.
	// Since is zero if that is missing or not a time of the past, and in strict mode.
	Since time.Time

	lock   string
	value  *string // a pointer, so that no format prints it: the value allows a release
	quorum int     // that of Status, or the holder's own if that is smaller
}

// A HolderKind says what has the key of a lock.
type HolderKind string

const (
	HolderExclusive HolderKind = "exclusive"  // a client that has the lock, or a slot, for itself
	HolderReader    HolderKind = "reader"     // the readers that share an entry, see [WithShared]
	HolderForeign   HolderKind = "foreign"    // a string of another program, such as the lock of another library
	HolderOtherType HolderKind = "other type" // data that is not a string
)

// Revocable reports whether the holder is a client of this library. [Client.Revoke] refuses all others.
func (h Holder) Revocable() bool {
	return h.value != nil && (h.Kind == HolderExclusive || h.Kind == HolderReader)
}

// String describes the holder in a few words.
func (h Holder) String() string {
	text := h.Owner
	switch {
	case h.Kind == HolderForeign:
		text = "a string of another library or program"
	case h.Kind == HolderOtherType:
		text = "data of another type"
	case text == "":
		text = "a client of version 0.1"
	case h.Kind == HolderReader:
		return "reader " + text + h.suffix() + " (with all readers that share its entry)"
	}
	if h.Slot > 0 {
		text += fmt.Sprint(" in slot ", h.Slot)
	}
	return text + h.suffix()
}

func (h Holder) suffix() string {
	switch {
	case h.Finished:
		return transport.KeptSuffix
	case h.Revoked:
		return transport.RevokedSuffix
	}
	return ""
}

// String returns the summary, for people.
func (s Status) String() string {
	if len(s.Slots) == 0 {
		return string(StateUnknown)
	}
	if len(s.Slots) == 1 {
		return s.Slots[0].Summary
	}
	held := 0
	for _, slot := range s.Slots {
		if slot.State == StateHeld {
			held++
		}
	}
	return fmt.Sprintf("held slots: %d; slot 0 is %s", held, s.Slots[0].Summary)
}

// err returns the error of a status whose state is unknown.
func (s Status) err() error {
	if s.State != StateUnknown {
		return nil
	}
	return s.slotErr(s.Slots[0])
}

// slotErr returns the error of a slot whose state is unknown.
func (s Status) slotErr(slot SlotStatus) error {
	var failures []error
	for _, m := range slot.Masters {
		if m.State == StateUnknown {
			failures = append(failures, &MasterError{Node: m.Master, Err: m.Err})
		}
	}
	return &QuorumError{
		Op: "status", Name: s.Name, Need: s.Quorum, Won: len(slot.Masters) - len(failures), Unknown: len(failures),
		Errors: &multierror.Error{Errors: failures}, kind: ErrNoQuorum,
	}
}

// A statusRead reads the keys of one lock for [Client.Status], and works out what each master says. A [count] counts that.
type statusRead struct {
	core     *core
	settings *settings
	name     string
	down     []error                      // by master: why it is not asked again, so that it delays the call only once
	replies  map[string][]transport.Reply // by key and master
}

func newStatusRead(c *core, s *settings, name string) *statusRead {
	return &statusRead{core: c, settings: s, name: name, down: make([]error, c.masters.Len()), replies: map[string][]transport.Reply{}}
}

func (r *statusRead) status(ctx context.Context, findSlots bool) Status {
	slots := r.settings.slots
	if findSlots {
		slots = max(slots, r.lastSlot(ctx)+1)
	}
	keys := []string{transport.WaitersKey(r.name)}
	if r.settings.strict {
		keys = append(keys, transport.MarkerKey)
	}
	for slot := range slots {
		key := transport.SlotKey(r.name, slot)
		keys = append(keys, key, r.settings.counterKey(key), transport.TokenKey(key)) // in this order, no holder is seen with the token of an earlier one
	}
	r.read(ctx, keys)

	s := Status{Name: r.name, Quorum: r.settings.need, Time: r.time()}
	for _, list := range r.replies[keys[0]] {
		s.Waiters = max(s.Waiters, keyspace.CountTickets(list.Holder))
	}
	for slot := range slots {
		c := count{Status: &s, tokensAreTimes: !r.settings.strict}
		for master := range r.down {
			c.views = append(c.views, r.masterView(master, slot, s.Time))
		}
		one := c.slotStatus()
		s.Slots, s.Holders = append(s.Slots, one), append(s.Holders, one.Holders...)
		if slot == 0 || one.State == StateHeld {
			s.State = one.State
		}
	}
	return s
}

// read reads keys on all masters, in as few round trips as possible.
func (r *statusRead) read(ctx context.Context, keys []string) {
	requests := make([]transport.Request, len(keys))
	for i, key := range keys {
		requests[i] = transport.LookRequest(r.name, key)
	}
	for i, replies := range r.ask(ctx, requests...) {
		r.replies[keys[i]] = replies
	}
}

// ask returns the replies by request and master.
func (r *statusRead) ask(ctx context.Context, requests ...transport.Request) [][]transport.Reply {
	for i := range requests {
		requests[i].Timeout = r.settings.masterTimeout
	}
	n := len(r.down)
	replies := r.core.masters.Gather(ctx, r.settings.masterTimeout, len(requests)*n, func(i int, to transport.Receiver) {
		if err := cmp.Or(r.down[i%n], ctx.Err()); err != nil {
			to.Receive(i%n, transport.Reply{Err: err})
		} else {
			r.core.masters.SendTo(i%n, &requests[i/n], to)
		}
	})
	for i, reply := range replies {
		if reply.Err != nil && !transport.IsAnswer(reply.Err) {
			r.down[i%n] = reply.Err
		}
	}
	return slices.Collect(slices.Chunk(replies, n))
}

// lastSlot returns the highest slot that has a key or a counter on a master, or 0. A key without an expiry outlives its counter.
func (r *statusRead) lastSlot(ctx context.Context) (last int) {
	answered := 0
	for _, reply := range r.ask(ctx, transport.LastSlotRequest(r.name, MaxSlots))[0] {
		if reply.Err == nil {
			answered, last = answered+1, max(last, int(reply.Token))
		}
	}
	if answered < r.settings.need {
		return max(last, r.lastReadableSlot(ctx))
	}
	return last
}

// lastReadableSlot is lastSlot for a user who may only run GET, or has the rights for only some slots. Pages that grow end soon after those,
// and keep ACL LOG short.
func (r *statusRead) lastReadableSlot(ctx context.Context) (last int) {
	const growth = 4
	for from, denied := 1, false; from < MaxSlots && !denied; from *= growth {
		var keys []string
		for slot := from; slot < min(from*growth, MaxSlots); slot++ {
			key := transport.SlotKey(r.name, slot)
			keys = append(keys, key, transport.CounterKey(key))
		}
		r.read(ctx, keys)
		for i, key := range keys {
			replies := r.replies[key]
			if slices.ContainsFunc(replies, func(reply transport.Reply) bool { return reply.Holder != "" }) {
				last = from + i/2
			}
			denied = !slices.ContainsFunc(replies, func(reply transport.Reply) bool { return reply.Err == nil })
		}
	}
	return last
}

// time returns the median of the masters' clocks. The clock of this machine decides between the two
// in the middle, because either may be wrong. If the user may not read the masters' clocks, time
// returns that of this machine.
func (r *statusRead) time() time.Time {
	var times []int64
	for _, reply := range r.replies[r.name] {
		if reply.Time > 0 {
			times = append(times, reply.Time)
		}
	}
	if len(times)%2 == 0 {
		times = append(times, r.core.clock.Now().Wall.UnixMicro())
	}
	slices.Sort(times)
	return time.UnixMicro(times[len(times)/2])
}

// A masterView is what one master says about a slot.
type masterView struct {
	MasterStatus
	statement   string   // equal on masters that report the same holder
	holders     []Holder // with the times and the token of this master
	token       Token    // that of the readers, the noted one, or else the counter
	noted       bool     // the token is certain
	writerFirst bool     // a waiting writer keeps new readers out
}

var errUnknownLeft = errors.New("the expiry is not known: this user needs ACL SETUSER <user> +pttl")

const unknownOwner = "unknown"

// masterView reads the replies of one master. now replaces its time if that is missing.
func (r *statusRead) masterView(master, slot int, now time.Time) masterView {
	key := transport.SlotKey(r.name, slot)
	seen, counter := r.replies[key][master], r.replies[r.settings.counterKey(key)][master]
	s := masterView{MasterStatus: MasterStatus{Master: r.core.masters.Name(master), State: StateUnknown, Left: UnknownLeft}}
	holder := Holder{Slot: slot, Left: seen.Quiet, lock: r.name, quorum: r.settings.need}
	if transport.CauseOf(seen.Err) == transport.CauseWrongType {
		holder.Kind, holder.value = HolderOtherType, new(string)
		s.holders, s.Left = []Holder{holder}, seen.Quiet
		if expires := seen.Quiet != NoLimit && seen.Quiet != UnknownLeft; expires { // the script takes it for a lock, too
			s.State, s.Holder = StateHeld, unknownOwner
			return s
		}
	}
	if err := cmp.Or(seen.Err, counter.Err, r.markerError(master)); err != nil {
		s.Err = transport.RedactError(addAdvice(err, r.name, r.settings))
		return s
	}
	if counter.Status != transport.Gone {
		if s.Counter, s.Err = transport.ParseCounter(counter.Holder); s.Err != nil {
			s.Err = addAdvice(s.Err, r.name, r.settings)
		}
	}
	if seen.Status == transport.Gone {
		if s.Err == nil { // with a corrupt counter, the master grants nothing
			s.State = StateFree
		}
		return s
	}
	if s.State, s.Left = StateHeld, seen.Quiet; s.Left == UnknownLeft {
		s.Err = cmp.Or(s.Err, errUnknownLeft)
	}
	if seen.Time > 0 {
		now = time.UnixMicro(seen.Time)
	}
	if list, shared := transport.ParseReaders(seen.Holder); shared {
		s.setReaders(holder, list, now)
		s.writerFirst = list.Gate.After(now) && keyspace.HasWriter(r.replies[transport.WaitersKey(r.name)][master].Holder)
	} else if transport.IsReservation(seen.Holder) {
		s.State, s.statement = StateReserved, seen.Holder
	} else {
		s.setHolder(holder, seen.Holder)
		if token := transport.NotedToken(r.replies[transport.TokenKey(key)][master].Holder, transport.Unsuffixed(seen.Holder)); token > 0 {
			s.token, s.noted = token, true
		}
	}
	return s
}

// markerError returns why a master does not count in strict mode, or nil.
func (r *statusRead) markerError(master int) error {
	if !r.settings.strict {
		return nil
	}
	marker := r.replies[transport.MarkerKey][master]
	if marker.Err == nil && diagnosis.MarkerID(marker.Holder) == "" {
		return fmt.Errorf("%w; see redlock init --help", transport.ErrUnmarked)
	}
	return marker.Err
}

func (s *masterView) setHolder(h Holder, text string) {
	h.setValue(HolderExclusive, text)
	oldClient := keyspace.IsRandomPart(*h.value) && s.Counter > 0 // without a counter, it may be any SHA-1
	if h.Owner == "" && !oldClient {
		h.Kind, h.Finished, h.Revoked, h.value = HolderForeign, false, false, &text
	} else {
		s.token = s.Counter
	}
	s.Holder, s.statement, s.holders = cmp.Or(h.Owner, unknownOwner)+h.suffix(), "="+*h.value, []Holder{h}
}

func (s *masterView) setReaders(h Holder, list transport.Readers, now time.Time) {
	s.Holder, s.token = transport.SharedHolder, list.Token
	s.statement = transport.Readers{Token: list.Token}.String() // masters agree on the token, but not on the times
	for _, entry := range list.Entries {
		reader := h
		reader.setValue(HolderReader, entry.Value)
		if reader.Left = entry.End.Sub(now); reader.Left > 0 {
			s.holders = append(s.holders, reader)
		}
	}
}

// setValue sets what the value of a key or an entry says.
func (h *Holder) setValue(kind HolderKind, text string) {
	value := transport.Unsuffixed(text)
	h.Kind, h.value, h.Owner = kind, &value, OwnerOf(value)
	h.Finished, h.Revoked = keyspace.IsKept(text), keyspace.IsRevoked(text)
	if own := diagnosis.QuorumOf(value); own > 0 {
		h.quorum = min(h.quorum, own)
	}
}
