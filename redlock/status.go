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

// Status reads the state of the named lock without acquiring it or writing anything. It waits up to
// the master timeout for each master. The state may have changed by the time Status returns, so it
// is not a substitute for [Client.TryAcquire]. Status requests are sent separately from lock
// requests and do not delay them. A cluster client that reads from replicas may report stale state.
//
// The masters do not record how many slots a lock has, so Status scans all possible slots to find
// those in use. To skip the scan, pass [WithSlots] to the call, even if only WithSlots(1). The only
// other option that Status accepts is [WithMasterTimeout].
//
// If the state is [StateUnknown], the error matches [ErrNoQuorum] and the result still includes
// each master's reply. Other errors match [ErrInvalid] or ctx.Err().
func (c *Client) Status(ctx context.Context, name string, opts ...Option) (Status, error) {
	name = strings.Clone(name)
	s, err := c.settingsFor(ctx, name, nil)
	if err != nil {
		return Status{}, err
	}
	clearAllowedOptions := func(s *settings) { s.slots, s.timeout = 0, 0 }
	given, err := givenOptions(opts, "Status takes only WithSlots and WithMasterTimeout", clearAllowedOptions)
	if err != nil {
		return Status{}, err
	}
	opts = slices.Concat([]Option{WithExclusive(), WithSlots(s.slots)}, opts)
	if s, err = s.apply(opts, false, c.core.masters.Len()); err != nil {
		return Status{}, err
	}
	c.core.beginWork()
	defer c.core.endWork()
	findSlots := given.slots == 0 && !s.strict
	status := newStatusRead(c.core, s, name).status(ctx, findSlots)
	if ctx.Err() != nil {
		return Status{}, contextError(ctx, "status", name)
	}
	return status, status.err()
}

// givenOptions applies opts to zeroed settings, for calls that accept only certain options.
// clearAllowedOptions must zero the settings that the call accepts. Anything still set must have
// come from an unsupported option, in which case givenOptions returns an ErrInvalid error with
// refusal as its message. An option that sets a zero value, such as WithMinHold(0), goes
// undetected.
func givenOptions(opts []Option, refusal string, clearAllowedOptions func(*settings)) (given settings, err error) {
	for _, opt := range opts {
		if opt.set != nil {
			opt.set(&given)
		}
	}
	rest := given
	clearAllowedOptions(&rest)
	if !reflect.ValueOf(rest).IsZero() {
		return given, invalid("%s", refusal)
	}
	return given, nil
}

// A Status describes a lock as reported by the masters.
type Status struct {
	// Name is the lock name.
	Name string

	// State is StateHeld if any slot is held, and otherwise the state of slot 0.
	State State

	// Holders lists the holders of all slots, sorted by slot and owner.
	Holders []Holder

	// Waiters is the number of clients waiting in line on the masters. Callers that share a client
	// count as one.
	Waiters int

	// Slots holds the status of each slot, up to the highest one used recently. For a lock without
	// slots, it has one element.
	Slots []SlotStatus

	// Quorum is the number of masters this client needs to acquire a lock.
	Quorum int

	// Time is when the status was read, according to the masters' clocks, or to the local clock if
	// no master reported its time.
	Time time.Time
}

// A SlotStatus is the status of one slot, or of a lock without slots.
type SlotStatus struct {
	// State is the state of the slot.
	State State

	// Holders lists the slot's holders. There can be more than one if they are readers, or if none
	// of them has a quorum.
	Holders []Holder

	// Holder is the name that a quorum agrees on, formatted like [MasterStatus].Holder, or "".
	Holder string

	// Token is the holder's token, or 0 if it cannot be determined from the masters.
	Token Token

	// Left is how long the key will remain on a quorum of masters unless the holder extends it. It
	// may be [NoLimit] or [UnknownLeft].
	Left time.Duration

	// GateClosed is set if a waiting writer has priority, so that new readers must wait too.
	GateClosed bool

	// Masters holds each master's report, in the same order as the client's masters.
	Masters []MasterStatus

	// Summary is a human-readable, one-line description of the slot.
	Summary string
}

// answered returns the number of masters on which the slot's state is known.
func (s SlotStatus) answered() (masters int) {
	for _, m := range s.Masters {
		if m.State != StateUnknown {
			masters++
		}
	}
	return masters
}

// A MasterStatus describes a slot as reported by one master.
type MasterStatus struct {
	// Master is the master's name.
	Master string

	// State is the state of the slot on this master. It is never StateSplit.
	State State

	// Holder is the owner name, as returned by [OwnerOf]. It is "shared" for readers, "unknown" for
	// a key without an owner, and "" unless the state is StateHeld.
	Holder string

	// Left is the time until the key expires. It may be [NoLimit] or [UnknownLeft].
	Left time.Duration

	// Counter is the largest token that the master has recorded, or 0.
	Counter Token

	// Err, if non-nil, explains why State, Left or Counter is unknown.
	Err error
}

// UnknownLeft is the value of a Left field when the key does not exist or the client's Redis user
// is not allowed to read its expiry.
const UnknownLeft = transport.UnknownLife

// A State is the state of a lock.
type State string

const (
	// StateFree means that the lock's key is absent on a quorum of masters.
	StateFree State = "free"

	// StateHeld means that a quorum stores the key of the same holder, or of readers with the same
	// token.
	StateHeld State = "held"

	// StateReserved means that, after a release, a quorum is briefly reserving the lock for the
	// client that has waited longest.
	StateReserved State = "reserved"

	// StateSplit means that no client holds the lock, and none can acquire it until some keys are
	// released or expire.
	StateSplit State = "split"

	// StateUnknown means that the state depends on masters that failed or have a corrupt counter.
	StateUnknown State = "unknown"
)

// A Holder is a client or other program whose keys prevent other clients from acquiring a lock. Its
// key is usually on a quorum of masters: Masters is at least [Status.Quorum], or at least the
// holder's own quorum if that is smaller, as it can be while the set of masters is being changed.
// Status also lists a holder with fewer keys if the failed masters might complete its quorum, or if
// its keys are part of a split ([StateSplit]).
//
// A Holder of kind [HolderReader] represents all readers with the same client, owner and TTL for as
// long as their leases overlap (see [WithShared]), including readers that join after Status
// returns.
type Holder struct {
	// Kind indicates whether the holder is a writer, a reader, or another program's data.
	Kind HolderKind

	// Owner is the holder's name; see [WithOwner]. It is "" for other programs and for clients that
	// do not record an owner.
	Owner string

	// Slot is the slot that the holder occupies, or 0 for a lock without slots.
	Slot int

	// Token is the holder's token, or 0 if it cannot be determined from the masters. In strict
	// mode, it is the value of the shared counter.
	Token Token

	// Left is the time remaining in the holder's lease or minimum hold, unless the holder extends
	// it. It may be [NoLimit] or [UnknownLeft].
	Left time.Duration

	// Masters is the number of masters that store the holder's key.
	Masters int

	// Finished is set if the holder has released the lock and only its minimum hold remains.
	Finished bool

	// Revoked is set if the holder's lock was revoked by [Client.Revoke].
	Revoked bool

	// Since estimates when the holder acquired the lock. The masters do not record this, so Since
	// is the holder's token interpreted as a timestamp, which is usually within 2 s of the grant.
	// For overlapping readers, it refers to the first reader's grant.
	//
	// If the token is unknown, the smallest counter on the holder's masters is used instead. In
	// that case, or if a counter was ahead of the clocks, the grant may be earlier than Since.
	// Since is zero in strict mode, if neither number is available, or if the number does not
	// represent a time in the past.
	Since time.Time

	// lock is the lock name.
	lock string

	// value is the value of the holder's key. Any program that knows it can release the lock, so it
	// is stored as a pointer to keep fmt from printing it.
	value *string

	// quorum is the number of masters the holder needs: Status.Quorum or the holder's own quorum,
	// whichever is smaller.
	quorum int
}

// A HolderKind identifies the kind of client or data that occupies a lock's key.
type HolderKind string

const (
	// HolderExclusive is a client that holds the lock, or one of its slots, exclusively.
	HolderExclusive HolderKind = "exclusive"

	// HolderReader is a group of readers that share a reader list entry. See [WithShared].
	HolderReader HolderKind = "reader"

	// HolderForeign is a string stored by another program, such as another library's lock.
	HolderForeign HolderKind = "foreign"

	// HolderOtherType is data of a type other than string.
	HolderOtherType HolderKind = "other type"
)

// Revocable reports whether the holder is a client of this library. [Client.Revoke] refuses all
// others.
func (h Holder) Revocable() bool {
	usesThisLibrary := h.Kind == HolderExclusive || h.Kind == HolderReader
	return h.value != nil && usesThisLibrary
}

// String returns a short description of the holder.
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

// suffix returns the suffix for the name of a finished or revoked holder, or "".
func (h Holder) suffix() string {
	switch {
	case h.Finished:
		return transport.KeptSuffix
	case h.Revoked:
		return transport.RevokedSuffix
	}
	return ""
}

// String returns a human-readable summary.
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

// err returns the error that [Client.Status] returns along with s. It is nil unless the state is
// unknown.
func (s Status) err() error {
	if s.State != StateUnknown {
		return nil
	}
	return s.slotErr(s.Slots[0])
}

// slotErr returns the error for a slot whose state is unknown.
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

// A statusRead reads one lock's keys from all masters and builds each master's view of them. A
// [slotTally] then combines the views into a slot status.
type statusRead struct {
	core *core

	// settings supplies the quorum, the timeout and the number of slots.
	settings *settings

	name string

	// down records, for each master, why it failed to reply, or nil. A failed master is not queried
	// again, so it delays the call only once.
	down []error

	// replies maps each key that was read to the masters' replies.
	replies map[string][]transport.Reply
}

func newStatusRead(c *core, s *settings, name string) *statusRead {
	return &statusRead{
		core:     c,
		settings: s,
		name:     name,
		down:     make([]error, c.masters.Len()),
		replies:  map[string][]transport.Reply{},
	}
}

// status reads the lock and returns its status. If findSlots is set, it first scans the masters for
// slots beyond the configured number.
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
		// Reading in this order ensures that a holder is never paired with an earlier holder's
		// token.
		keys = append(keys, key, r.settings.counterKey(key), transport.TokenKey(key))
	}
	r.read(ctx, keys)

	s := Status{Name: r.name, Quorum: r.settings.need, Time: r.time()}
	for _, list := range r.replies[keys[0]] {
		s.Waiters = max(s.Waiters, keyspace.CountTickets(list.Holder))
	}
	for slot := range slots {
		tally := slotTally{Status: &s, tokensAreTimes: !r.settings.strict}
		for master := range r.down {
			tally.views = append(tally.views, r.masterView(master, slot, s.Time))
		}
		slotStatus := tally.slotStatus()
		s.Slots = append(s.Slots, slotStatus)
		s.Holders = append(s.Holders, slotStatus.Holders...)
		if slot == 0 || slotStatus.State == StateHeld {
			s.State = slotStatus.State
		}
	}
	return s
}

// read fetches keys from all masters in as few round trips as possible, and stores the results in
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
// first by request and then by master. A master that fails to reply is recorded in r.down.
func (r *statusRead) ask(ctx context.Context, requests ...transport.Request) [][]transport.Reply {
	for i := range requests {
		requests[i].Timeout = r.settings.masterTimeout
	}
	n := len(r.down)
	// Index i stands for request i/n to master i%n.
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
			answered++
			last = max(last, int(reply.Token))
		}
	}
	if answered < r.settings.need {
		return max(last, r.lastReadableSlot(ctx))
	}
	return last
}

// lastReadableSlot is the fallback for lastSlot when the Redis user is limited to GET or can read
// only some slots. It reads the slots in batches that quadruple in size, and stops once the last
// key in a batch is denied, because the masters record every denied command in their ACL LOG.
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
				last = from + i/2 // each slot has two keys
			}
			denied = !slices.ContainsFunc(replies, func(reply transport.Reply) bool {
				return reply.Err == nil
			})
		}
	}
	return last
}

// time returns the median of the masters' clocks. With an even number of readings, the local clock
// breaks the tie between the middle two, since either could be wrong. If the client's Redis user is
// not allowed to read the masters' clocks, time returns the local time.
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

// A masterView is one master's view of a slot.
type masterView struct {
	MasterStatus

	// groupKey is the key by which views are grouped. It is identical for all masters that report
	// the same holder.
	groupKey string

	// holders lists the holders on this master, with the remaining times it reports.
	holders []Holder

	// token is this master's best evidence of the holder's token: the readers' token, the token
	// recorded for the holder, or failing that, the counter.
	token Token

	// tokenExact is set if the master recorded the holder's token under a separate key, in which
	// case token is exact.
	tokenExact bool

	// writerFirst is set if a waiting writer is blocking new readers on this master.
	writerFirst bool
}

var errUnknownLeft = errors.New("the expiry is not known: this user needs ACL SETUSER <user> +pttl")

const unknownOwner = "unknown"

// masterView builds one master's view of a slot from the stored replies. If the master did not
// report its time, now is used instead.
func (r *statusRead) masterView(master, slot int, now time.Time) masterView {
	key := transport.SlotKey(r.name, slot)
	seen, counter := r.replies[key][master], r.replies[r.settings.counterKey(key)][master]
	s := masterView{MasterStatus: MasterStatus{
		Master: r.core.masters.Name(master),
		State:  StateUnknown,
		Left:   UnknownLeft,
	}}
	holder := Holder{Slot: slot, Left: seen.Quiet, lock: r.name, quorum: r.settings.need}
	if transport.CauseOf(seen.Err) == transport.CauseWrongType {
		holder.Kind, holder.value = HolderOtherType, new(string)
		s.holders, s.Left = []Holder{holder}, seen.Quiet
		// Like the lock script, treat such data as a held lock if it has an expiry.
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
		if s.Err == nil { // a master with a corrupt counter cannot grant the lock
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
		s.writerFirst = list.Gate.After(now) &&
			keyspace.HasWriter(r.replies[transport.WaitersKey(r.name)][master].Holder)
	} else if transport.IsReservation(seen.Holder) {
		s.State, s.groupKey = StateReserved, seen.Holder
	} else {
		s.setHolder(holder, seen.Holder)
		note := r.replies[transport.TokenKey(key)][master].Holder
		if token := transport.NotedToken(note, transport.Unsuffixed(seen.Holder)); token > 0 {
			s.token, s.tokenExact = token, true
		}
	}
	return s
}

// setHolder fills in the view for a key with a single holder. The key's value, text, may have been
// set by this library or by another program.
func (s *masterView) setHolder(h Holder, text string) {
	h.setValue(HolderExclusive, text)
	if h.Owner == "" && !isLegacyValue(*h.value, s.Counter) {
		h.Kind, h.value = HolderForeign, &text
		h.Finished, h.Revoked = false, false
	} else {
		s.token = s.Counter
	}
	s.Holder = cmp.Or(h.Owner, unknownOwner) + h.suffix()
	s.groupKey = "=" + *h.value
	s.holders = []Holder{h}
}

// setReaders fills in the view for a key that holds a reader list, omitting entries that have
// expired as of now.
func (s *masterView) setReaders(h Holder, list transport.Readers, now time.Time) {
	s.Holder, s.token = transport.SharedHolder, list.Token
	// Group by token alone, because expiry times differ between masters.
	s.groupKey = transport.Readers{Token: list.Token}.String()
	for _, entry := range list.Entries {
		reader := h
		reader.setValue(HolderReader, entry.Value)
		if reader.Left = entry.End.Sub(now); reader.Left > 0 {
			s.holders = append(s.holders, reader)
		}
	}
}

// setValue parses the value of a key or reader entry and fills in the holder's owner, its quorum,
// and whether it has finished or been revoked.
func (h *Holder) setValue(kind HolderKind, text string) {
	value := transport.Unsuffixed(text)
	h.Kind = kind
	h.value = &value
	h.Owner = OwnerOf(value)
	h.Finished, h.Revoked = keyspace.IsKept(text), keyspace.IsRevoked(text)
	if own := diagnosis.QuorumOf(value); own > 0 {
		h.quorum = min(h.quorum, own)
	}
}
