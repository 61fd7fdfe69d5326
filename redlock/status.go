package redlock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/redlock/diagnosis"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// Status reads the state of a lock, without acquiring the lock or writing anything. It waits for
// each master until the master timeout. The lock may have changed by the time Status returns, so do
// not use the result in place of [Client.TryAcquire]. The client sends the requests of Status apart
// from those of its locks, so they do not delay the locks. A cluster client that reads from replicas
// may show an earlier state.
//
// The masters do not store how many slots a lock has, so Status searches all possible slots for
// those in use. To save that search, pass [WithSlots] to the call, even WithSlots(1). The only
// other option that Status takes is [WithMasterTimeout].
//
// If the state is [StateUnknown], the error matches ErrNoQuorum, and the status still has what each
// master has answered. Other errors match ErrInvalid or ctx's error.
func (c *Client) Status(ctx context.Context, name string, opts ...Option) (Status, error) {
	name = strings.Clone(name)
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

// givenOptions applies opts to empty settings, for a call that accepts only some options. The
// function allowed must reset the settings that the call accepts. If any setting remains, the call
// has got another option, and givenOptions returns an ErrInvalid whose text is the argument
// refusal.
func givenOptions(opts []Option, refusal string, allowed func(*settings)) (given settings, err error) {
	for _, opt := range opts {
		if opt.set != nil {
			opt.set(&given)
		}
	}
	rest := given
	allowed(&rest)
	if !reflect.ValueOf(rest).IsZero() {
		return given, invalid("%s", refusal)
	}
	return given, nil
}

// A Status is what the masters say about a lock.
type Status struct {
	// Name is the name of the lock.
	Name string

	// State is StateHeld if any slot is held, and otherwise the state of slot 0.
	State State

	// Holders has the holders of all slots, ordered by slot and owner.
	Holders []Holder

	// Waiters is the number of clients that wait for the lock on the masters. All callers of one
	// client count as one.
	Waiters int

	// Slots has the status of each slot, up to the highest one that was used lately. A lock without
	// slots has one element.
	Slots []SlotStatus

	// Quorum is the number of masters that this client needs for a lock.
	Quorum int

	// Time is the time on the masters' clocks at which the status was read.
	Time time.Time
}

// A SlotStatus is the status of one slot, or of a lock without slots.
type SlotStatus struct {
	// State is the state of the slot.
	State State

	// Holders has the slot's holders. There are several if they are readers, or if none of them has
	// a quorum.
	Holders []Holder

	// Holder is the name on which a quorum agrees, in the form of [MasterStatus].Holder, or "".
	Holder string

	// Token is the holder's token, or 0 if the masters cannot tell.
	Token Token

	// Left is the time until fewer masters than a quorum have the key, unless the holder extends
	// it. It may be [NoLimit] or [UnknownLeft].
	Left time.Duration

	// GateClosed is set if a waiting writer has priority, so that new readers must wait too.
	GateClosed bool

	// Masters has what each master says, in the order of the client's masters.
	Masters []MasterStatus

	// Summary describes the slot in one line, for people.
	Summary string
}

// answered returns the number of masters on which the state of the slot is known.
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
	// Master is the name of the master.
	Master string

	// State is the state of the slot on this master. It is never StateSplit.
	State State

	// Holder is the owner's name, as [OwnerOf] returns it. It is "shared" for readers, "unknown"
	// for a key without an owner, and "" unless the state is StateHeld.
	Holder string

	// Left is the time until the key expires. It may be [NoLimit] or [UnknownLeft].
	Left time.Duration

	// Counter is the largest token that the master has counted, or 0.
	Counter Token

	// Err is the reason why State, Left or Counter is unknown, or nil.
	Err error
}

// UnknownLeft is the value of a field Left if the key does not exist, or if the client's Redis user
// may not read its expiry.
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

// A Holder is a client or a program whose keys keep other clients from a lock. Usually it has its
// key on a quorum: Masters is at least [Status.Quorum], or at least the holder's own quorum if that
// is smaller, as during a change of the masters. Status also lists a holder with fewer keys if the
// masters that have failed may complete its quorum, or if its keys are part of a split.
//
// A Holder of the kind [HolderReader] stands for all readers of one client with the same owner and
// TTL, for as long as their leases overlap ([WithShared]). That includes readers that join them
// after Status has returned.
type Holder struct {
	// Kind says whether the holder is a writer, a reader, or the data of another program.
	Kind HolderKind

	// Owner is the holder's name; see [WithOwner]. It is "" for another program, and for a client that
	// records no owner.
	Owner string

	// Slot is the slot that the holder has. It is 0 for a lock without slots.
	Slot int

	// Token is the holder's token, or 0 if the masters cannot tell. In strict mode, it is the
	// counter that locks share.
	Token Token

	// Left is the rest of the holder's lease or minimum hold, unless the holder extends it. It may
	// be [NoLimit] or [UnknownLeft].
	Left time.Duration

	// Masters is the number of masters that have the holder's key.
	Masters int

	// Finished is set if the holder has released the lock, and only its minimum hold is left.
	Finished bool

	// Revoked is set if [Client.Revoke] has revoked the holder's lock.
	Revoked bool

	// Since estimates when the holder got the lock. The masters do not store that time, so Since is
	// the holder's token read as a time, which is usually within 2 s of the grant. For readers, it
	// is the grant of the first of the readers that have overlapped.
	//
	// If the token is unknown, the smallest counter of the holder's masters takes its place. In
	// that case, or if a counter was ahead of the clocks, the grant may have been earlier than
	// Since. Since is zero if there is no such number, if the number is not a time of the past, and
	// in strict mode.
	Since time.Time

	// lock is the name of the lock.
	lock string

	// value is the value of the holder's key. It is a pointer so that no format verb prints it,
	// because a program that knows the value can release the lock.
	value *string

	// quorum is the number of masters that the holder needs: the quorum of the Status, or the
	// holder's own if that is smaller.
	quorum int
}

// A HolderKind says what kind of client or data occupies the key of a lock.
type HolderKind string

const (
	HolderExclusive HolderKind = "exclusive"  // a client that has the lock, or a slot, for itself
	HolderReader    HolderKind = "reader"     // the readers that share an entry, see [WithShared]
	HolderForeign   HolderKind = "foreign"    // a string of another program, such as the lock of another library
	HolderOtherType HolderKind = "other type" // data that is not a string
)

// Revocable reports whether the holder is a client of this library. [Client.Revoke] refuses all
// others.
func (h Holder) Revocable() bool {
	usesThisLibrary := h.Kind == HolderExclusive || h.Kind == HolderReader
	return h.value != nil && usesThisLibrary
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

// suffix returns the words that follow the name of a finished or revoked holder, or "".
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

// err returns the error that [Client.Status] returns with this status: nil, unless the state is
// unknown.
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

// A statusRead reads the keys of one lock on all masters, and works out what each master says. A
// [count] then combines these views into the status of a slot.
type statusRead struct {
	// core has the masters to read.
	core *core

	// settings has the quorum, the timeout and the number of slots.
	settings *settings

	// name is the name of the lock.
	name string

	// down has, for each master, the error with which it failed to answer, or nil. A master that
	// has failed is not asked again, so that it delays the call only once.
	down []error

	// replies has each master's reply for each key that was read.
	replies map[string][]transport.Reply
}

func newStatusRead(c *core, s *settings, name string) *statusRead {
	return &statusRead{core: c, settings: s, name: name, down: make([]error, c.masters.Len()), replies: map[string][]transport.Reply{}}
}

// status reads the lock and returns its status. With findSlots, it first searches the masters for
// slots beyond the number in the settings.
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
		// The order of these reads ensures that no holder is seen with the token of an earlier one.
		keys = append(keys, key, r.settings.counterKey(key), transport.TokenKey(key))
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

// read reads the keys on all masters, in as few round trips as possible, and stores the replies in
// r.replies.
func (r *statusRead) read(ctx context.Context, keys []string) {
	requests := make([]transport.Request, len(keys))
	for i, key := range keys {
		requests[i] = transport.LookRequest(r.name, key)
	}
	for i, replies := range r.ask(ctx, requests...) {
		r.replies[keys[i]] = replies
	}
}

// ask sends the requests to each master that has not failed yet. It returns the replies, indexed
// first by request and then by master.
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

// lastSlot returns the highest slot that has a key or a counter on any master, or 0. Looking at
// counters alone would miss a key without an expiry, which outlives its counter.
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

// lastReadableSlot does the work of lastSlot for a Redis user that may only run GET, or may read
// only some slots. It reads the slots in batches, each four times as large as the one before, and
// stops if a batch ends with a denied key. It avoids further denied commands because the masters
// write each one to their ACL LOG.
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

// time returns the median of the masters' clocks. If their number is even, the clock of this
// machine decides between the two in the middle, because either may be wrong. If the client's Redis
// user may not read the masters' clocks, time returns the time of this machine.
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

	// statement is a text that is equal on all masters that report the same holder, so that their
	// views can be grouped.
	statement string

	// holders has the holders on this master, with the times that this master shows.
	holders []Holder

	// token is the holder's token as far as this master shows it: the token of the readers, or the
	// token that the master has noted for the holder, or else the counter.
	token Token

	// noted is set if the master has noted the holder's token under a key of its own, so that the
	// token is certain.
	noted bool

	// writerFirst is set if a waiting writer keeps new readers out on this master.
	writerFirst bool
}

var errUnknownLeft = errors.New("the expiry is not known: this user needs ACL SETUSER <user> +pttl")

const unknownOwner = "unknown"

// masterView works out what one master says about a slot, from the replies that were read. now
// stands in for the master's time if its reply has none.
func (r *statusRead) masterView(master, slot int, now time.Time) masterView {
	key := transport.SlotKey(r.name, slot)
	seen, counter := r.replies[key][master], r.replies[r.settings.counterKey(key)][master]
	s := masterView{MasterStatus: MasterStatus{Master: r.core.masters.Name(master), State: StateUnknown, Left: UnknownLeft}}
	holder := Holder{Slot: slot, Left: seen.Quiet, lock: r.name, quorum: r.settings.need}
	if transport.CauseOf(seen.Err) == transport.CauseWrongType {
		holder.Kind, holder.value = HolderOtherType, new(string)
		s.holders, s.Left = []Holder{holder}, seen.Quiet
		// The lock's script also treats such data as a lock, if it expires.
		if expires := seen.Quiet != NoLimit && seen.Quiet != UnknownLeft; expires {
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
	s.State, s.Left = StateHeld, seen.Quiet
	if s.Left == UnknownLeft {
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

// setHolder fills the view for a key with a single holder. text is the key's value, which may
// belong to a client of this library or to another program.
func (s *masterView) setHolder(h Holder, text string) {
	h.setValue(HolderExclusive, text)
	if h.Owner == "" && !isLegacyValue(*h.value, s.Counter) {
		h.Kind, h.Finished, h.Revoked, h.value = HolderForeign, false, false, &text
	} else {
		s.token = s.Counter
	}
	s.Holder, s.statement, s.holders = cmp.Or(h.Owner, unknownOwner)+h.suffix(), "="+*h.value, []Holder{h}
}

// setReaders fills the view for a key with a list of readers. It leaves out the entries that have
// expired at the time now.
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

// setValue fills in what the value of a key or of a reader's entry says about its holder: the
// owner, whether it has finished or was revoked, and its quorum.
func (h *Holder) setValue(kind HolderKind, text string) {
	value := transport.Unsuffixed(text)
	h.Kind, h.value, h.Owner = kind, &value, OwnerOf(value)
	h.Finished, h.Revoked = keyspace.IsKept(text), keyspace.IsRevoked(text)
	if own := diagnosis.QuorumOf(value); own > 0 {
		h.quorum = min(h.quorum, own)
	}
}
