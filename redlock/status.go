package redlock

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// Status looks at a lock. It takes nothing and writes nothing, and waits for each master until the master timeout. The lock may have
// changed when Status returns, so do not use the result in place of [Client.TryAcquire]. Its requests have their own queue, so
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
	l := newLook(c.core, s, name)
	status := l.status(ctx, given.slots == 0 && !s.strict)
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
	GateClosed bool           // a writer waits, so new readers wait too
	Masters    []MasterStatus // in the order of the client's masters
	Summary    string         // for people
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
// smaller, as during a change of the masters. Otherwise it may have one with masters that have failed, or it is part of a split.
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
