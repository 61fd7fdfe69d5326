package redlock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/redlock/diagnosis"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A look reads the keys of one lock for [Client.Status], and works out what each master says. status_count.go counts that.
type look struct {
	core     *core
	settings *settings
	name     string
	down     []error                      // by master: why it is not asked again, so that it delays the call only once
	replies  map[string][]transport.Reply // by key and master
}

func newLook(c *core, s *settings, name string) *look {
	return &look{core: c, settings: s, name: name, down: make([]error, c.masters.Len()), replies: map[string][]transport.Reply{}}
}

func (l *look) status(ctx context.Context, findSlots bool) Status {
	slots := l.settings.slots
	if findSlots {
		slots = max(slots, l.lastSlot(ctx)+1)
	}
	keys := []string{transport.WaitersKey(l.name)}
	if l.settings.strict {
		keys = append(keys, transport.MarkerKey)
	}
	for slot := range slots {
		key := transport.SlotKey(l.name, slot)
		keys = append(keys, key, l.settings.counterKey(key), transport.TokenKey(key)) // in this order, no holder is seen with the token of an earlier one
	}
	l.read(ctx, keys)

	s := Status{Name: l.name, Quorum: l.settings.need, Time: l.time()}
	for _, list := range l.replies[keys[0]] {
		s.Waiters = max(s.Waiters, len(ticketPattern.FindAllStringIndex(list.Holder, -1)))
	}
	for slot := range slots {
		c := count{Status: &s, tokensAreTimes: !l.settings.strict}
		for master := range l.down {
			c.views = append(c.views, l.masterView(master, slot, s.Time))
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
func (l *look) read(ctx context.Context, keys []string) {
	requests := make([]transport.Request, len(keys))
	for i, key := range keys {
		requests[i] = transport.LookRequest(l.name, key)
	}
	for i, replies := range l.ask(ctx, requests...) {
		l.replies[keys[i]] = replies
	}
}

// ask returns the replies by request and master.
func (l *look) ask(ctx context.Context, requests ...transport.Request) [][]transport.Reply {
	for i := range requests {
		requests[i].Timeout = l.settings.masterTimeout
	}
	n := len(l.down)
	replies := l.core.masters.Gather(ctx, l.settings.masterTimeout, len(requests)*n, func(i int, to transport.Receiver) {
		if err := cmp.Or(l.down[i%n], ctx.Err()); err != nil {
			to.Receive(i%n, transport.Reply{Err: err})
		} else {
			l.core.masters.SendTo(i%n, &requests[i/n], to)
		}
	})
	for i, reply := range replies {
		if reply.Err != nil && !transport.IsAnswer(reply.Err) {
			l.down[i%n] = reply.Err
		}
	}
	return slices.Collect(slices.Chunk(replies, n))
}

// lastSlot returns the highest slot that has a key or a counter on a master, or 0. A key without an expiry outlives its counter.
func (l *look) lastSlot(ctx context.Context) (last int) {
	answered := 0
	for _, reply := range l.ask(ctx, transport.LastSlotRequest(l.name, MaxSlots))[0] {
		if reply.Err == nil {
			answered, last = answered+1, max(last, int(reply.Token))
		}
	}
	if answered < l.settings.need {
		return max(last, l.lastReadableSlot(ctx))
	}
	return last
}

// lastReadableSlot is lastSlot for a user who may only run GET, or has the rights for only some slots. Pages that grow end soon after those,
// and keep ACL LOG short.
func (l *look) lastReadableSlot(ctx context.Context) (last int) {
	const growth = 4
	for from, denied := 1, false; from < MaxSlots && !denied; from *= growth {
		var keys []string
		for slot := from; slot < min(from*growth, MaxSlots); slot++ {
			key := transport.SlotKey(l.name, slot)
			keys = append(keys, key, transport.CounterKey(key))
		}
		l.read(ctx, keys)
		for i, key := range keys {
			replies := l.replies[key]
			if slices.ContainsFunc(replies, func(r transport.Reply) bool { return r.Holder != "" }) {
				last = from + i/2
			}
			denied = !slices.ContainsFunc(replies, func(r transport.Reply) bool { return r.Err == nil })
		}
	}
	return last
}

// time returns the median of the masters' clocks. If the user may not read them, the clock of this machine must do.
func (l *look) time() time.Time {
	var times []int64
	for _, reply := range l.replies[l.name] {
		if reply.Time > 0 {
			times = append(times, reply.Time)
		}
	}
	if slices.Sort(times); len(times) == 0 {
		return l.core.clock.Now().Wall
	}
	return time.UnixMicro(times[len(times)/2])
}

// A masterView is what one master says about a slot.
type masterView struct {
	MasterStatus
	statement  string   // equal on masters that agree who has the key
	holders    []Holder // with the times and the token of this master
	token      Token    // that of the readers, the noted one, or else the counter
	noted      bool     // the token is certain
	gateClosed bool
}

var (
	ticketPattern = regexp.MustCompile(`\d{16,}-\S+ `)      // see [transport.Ticket]
	writerPattern = regexp.MustCompile(`(^| )\d{16}[1-9-]`) // in a reader's ticket, the 17th digit is 0

	errUnknownLeft = errors.New("the expiry is not known: this user needs ACL SETUSER <user> +pttl")
)

const unknownOwner = "unknown"

// masterView reads the replies of one master. now replaces its time if that is missing.
func (l *look) masterView(master, slot int, now time.Time) masterView {
	key := transport.SlotKey(l.name, slot)
	seen, counter := l.replies[key][master], l.replies[l.settings.counterKey(key)][master]
	s := masterView{MasterStatus: MasterStatus{Master: l.core.masters.Name(master), State: StateUnknown, Left: UnknownLeft}}
	holder := Holder{Slot: slot, Left: seen.Quiet, lock: l.name, quorum: l.settings.need}
	if transport.CauseOf(seen.Err) == transport.CauseWrongType {
		holder.Kind, holder.value = HolderOtherType, new(string)
		s.holders, s.Left = []Holder{holder}, seen.Quiet
		if expires := seen.Quiet != NoLimit && seen.Quiet != UnknownLeft; expires { // the script takes it for a lock, too
			s.State, s.Holder = StateHeld, unknownOwner
			return s
		}
	}
	if err := cmp.Or(seen.Err, counter.Err, l.markerError(master)); err != nil {
		s.Err = transport.RedactError(addAdvice(err, l.name, l.settings))
		return s
	}
	if counter.Status != transport.Gone {
		if s.Counter, s.Err = transport.ParseCounter(counter.Holder); s.Err != nil {
			s.Err = addAdvice(s.Err, l.name, l.settings)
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
		s.gateClosed = list.Gate.After(now) && writerPattern.MatchString(l.replies[transport.WaitersKey(l.name)][master].Holder)
	} else if transport.IsReservation(seen.Holder) {
		s.State, s.statement = StateReserved, seen.Holder
	} else {
		s.setHolder(holder, seen.Holder)
		if token := transport.NotedToken(l.replies[transport.TokenKey(key)][master].Holder, transport.Unsuffixed(seen.Holder)); token > 0 {
			s.token, s.noted = token, true
		}
	}
	return s
}

// markerError returns why a master does not count in strict mode, or nil.
func (l *look) markerError(master int) error {
	if !l.settings.strict {
		return nil
	}
	marker := l.replies[transport.MarkerKey][master]
	if marker.Err == nil && diagnosis.MarkerID(marker.Holder) == "" {
		return fmt.Errorf("%w; see redlock init --help", transport.ErrUnmarked)
	}
	return marker.Err
}

func (s *masterView) setHolder(h Holder, text string) {
	h.setValue(HolderExclusive, text)
	oldClient := vote.IsRandomPart(*h.value) && s.Counter > 0 // without a counter, it may be any SHA-1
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
	h.Finished, h.Revoked = strings.HasSuffix(text, transport.KeptSuffix), strings.HasSuffix(text, transport.RevokedSuffix)
	if own := diagnosis.QuorumOf(value); own > 0 {
		h.quorum = min(h.quorum, own)
	}
}
