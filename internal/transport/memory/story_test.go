//go:build unix && !race

package memory_test

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/internal/transport/memory"
)

// This file generates the stories for TestModelRepliesLikeTheScript. A story is a sequence of steps
// that both the script and the model run. Most are random, and the rest enumerate rare cases.
//
// No story states an expected result, because the test only compares the two. In the lists that
// stories draw from, a value is repeated to make it more likely.

// A step is a batch of requests, a command of another program, or a change of the clock.
type step struct {
	batch   []transport.Request
	command []string
	elapses time.Duration
}

// GoString formats a step for rapid's report.
func (s step) GoString() string {
	if s.command != nil {
		return fmt.Sprintf("%q", s.command)
	}
	if s.batch == nil {
		return fmt.Sprint("the clock moves by ", s.elapses)
	}

	var b strings.Builder
	for _, r := range s.batch {
		fmt.Fprintf(&b, "\n  %v %q %+v any=%t value=%q", r.Op, r.Name, r.Kind, r.AnySlot, r.Value)
		fmt.Fprintf(&b, " token=%d ttl=%v retention=%v ticket=%q", r.Token, r.TTL, r.Retention, r.Ticket)
		fmt.Fprintf(&b, " wake=%t keep=%v failed=%t", r.Wake, r.Keep, r.Failed)
		fmt.Fprintf(&b, " bound=%d min_uptime=%v", r.Bound, r.MinUptime)
	}
	return b.String()
}

const (
	ms  = time.Millisecond
	day = 24 * time.Hour
)

// inputs are the parts of stories that depend on the server.
type inputs struct {
	texts           []string        // values that other programs store
	invalidCommands [][]string      // commands that every server refuses
	clockSteps      []time.Duration // amounts by which the clock moves
	markers         []string        // values of strict mode's marker key
}

// commonInputs avoids the cases in which miniredis differs from Redis: unusual numbers, some error
// messages, the millisecond in which a key expires, and Lua's bit library, which the script needs
// after strict mode.
var commonInputs = inputs{
	texts: []string{
		"1", "2", "41", "mine", "yours", "", "two\nlines", "a\ttab",
		"-1", "1.5", "1.0", "1e3", "0x10", "nan", "inf", " 1", "1 ", "1\n", "1\x00",
		"9007199254740990", "9007199254740991", // 2^53 - 2 and 2^53 - 1
	},
	invalidCommands: [][]string{
		{"GET"}, {"GET", "a", "a"}, {"SET", "a"}, {"SETNX", "a"}, {"DEL"}, {"INCR"}, {"INCR", "a", "1"}, {"PEXPIRE", "a"},
		{"SET", "a", "1", "PX", "soon"}, {"SET", "a", "1", "AT", "1"},
		{"PEXPIRE", "a", "soon"}, {"PEXPIRE", "a", ""}, {"PEXPIRE", "a", "1.5"},
	},
	// Multiples of 77 ms avoid the exact millisecond in which a round TTL expires.
	clockSteps: []time.Duration{
		77 * ms, 9 * 77 * ms, 30 * 77 * ms, -77 * ms, 77 * time.Second, 77 * time.Hour, -77 * time.Minute,
	},
}

// redisInputs adds the cases that need a real redis-server.
var redisInputs = inputs{
	texts: slices.Concat(commonInputs.texts, []string{"007", "+1", "-0", "00"}),
	invalidCommands: slices.Concat(commonInputs.invalidCommands, [][]string{
		{"SET", "a", "1", "PX"}, {"SET", "a", "1", "PX", "0"}, {"SET", "a", "1", "PX", "-1"},
		{"SET", "a", "1", "PX", "+60000"}, {"PEXPIRE", "a", "060000"},
	}),
	clockSteps: slices.Concat(commonInputs.clockSteps, []time.Duration{
		ms, 333 * time.Microsecond, 200 * ms, time.Second, time.Second, 1001 * ms, 2 * time.Second,
	}),
	markers: []string{"abc 0", "abc 7", "f00 1900000000000000", "not a marker"},
}

// subscribed has the channels with a subscriber.
var subscribed = []string{"client0", "client1", "client2", "client3"}

// values has the value of each client.
var values = []string{"mine", "yours", "theirs", "\x00\xff\r"}

// binaryClient is the client whose value is not text.
const binaryClient = 3

// A story is a generated sequence of steps. Its steps draw from only a few names, clients and
// operations, so that their requests interact.
type story struct {
	inputs
	*comparison
	names   []string
	clients []int
	kinds   []transport.Kind // by client
	ops     []transport.Op
	foreign bool // other programs use the keys
	marked  bool // the master may have a marker
}

// pick draws one of the choices. Callers repeat a value to make it more likely. Because rapid prefers
// small numbers, pick hashes the drawn number, which still shrinks toward the first value.
func pick[T any](t *rapid.T, choices ...T) T {
	const goldenRatio = 0x9e3779b97f4a7c15 // the multiplier of Fibonacci hashing
	hashed := rapid.Uint64().Draw(t, "") * goldenRatio >> 32
	return choices[hashed%uint64(len(choices))]
}

// oneIn returns true with a probability of 1/n, and shrinks toward false.
func oneIn(t *rapid.T, n int) bool {
	outcomes := make([]bool, n)
	outcomes[n-1] = true
	return pick(t, outcomes...)
}

// drawStory draws the names, clients and operations that a story's steps will use.
func drawStory(t *rapid.T, in inputs, c *comparison) story {
	const acquire, release, wait = transport.OpAcquire, transport.OpRelease, transport.OpWait
	holding := []transport.Op{acquire, acquire, transport.OpConfirm, transport.OpExtend, transport.OpRepair, release}
	waiting := []transport.Op{acquire, acquire, release, release, wait, wait, wait, transport.OpLeave}
	revoking := slices.Concat(holding, []transport.Op{transport.OpRevoke, transport.OpRevoke, transport.OpLook, wait})
	recording := []transport.Op{transport.OpRecord, transport.OpRecord, transport.OpRecord, acquire, release}
	reader, writer := transport.Kind{Shared: true}, transport.Kind{}

	return story{
		inputs: in, comparison: c,
		names: pick(t, [][]string{
			{"a"}, {"a"}, {"a"}, {"{shop}:7"},
			{"two words", "\x00{\xff}\r\n"}, {"{}x", "half{open"}, {"back}", "a{b}{c}"},
			{"a", "{a}"}, // these two share a counter
		}...),
		kinds: pick(t, [][]transport.Kind{
			{writer}, {{Slots: 2}}, {{Slots: 3}},
			{reader, writer}, {reader, reader, reader, writer}, {reader, writer, {Slots: 3}},
		}...),
		clients: pick(t, []int{0, 1, 2, 3}, []int{0, 1, 2, 3}, []int{0, 0, 1}),
		ops:     pick(t, slices.Concat(holding, waiting), holding, waiting, revoking, recording),
		foreign: oneIn(t, 3),
		marked:  in.markers != nil && oneIn(t, 4),
	}
}

// steps returns a generator of steps. A kind of step that the story does not use becomes a batch.
func (s story) steps() *rapid.Generator[step] {
	return rapid.Custom(func(t *rapid.T) step {
		switch what := pick(t, "batch", "batch", "batch", "clock", "clock", "foreign", "foreign", "marker"); {
		case what == "clock":
			return step{elapses: pick(t, s.clockSteps...)}
		case what == "foreign" && s.foreign:
			return step{command: s.command(t)}
		case what == "marker" && s.marked:
			return step{command: []string{"SET", transport.MarkerKey, pick(t, s.markers...)}}
		}

		requests := rapid.Custom(s.request)
		maxRequests := pick(t, 12, 3, 1)
		return step{batch: rapid.SliceOfN(requests, 1, maxRequests).Draw(t, "")}
	})
}

// request draws one client's request, with the fields that its operation uses.
func (s story) request(t *rapid.T) transport.Request {
	client := pick(t, s.clients...)
	r := transport.Request{
		Op: pick(t, s.ops...), Name: pick(t, s.names...), Value: values[client],
		Kind: s.kinds[client%len(s.kinds)],
	}
	if r.Slots > 0 {
		r.Slot = pick[int16](t, 0, 1, 2) % r.Slots
		r.AnySlot = r.Op == transport.OpWait || r.Op == transport.OpAcquire && !oneIn(t, 3)
		r.OnlySlot = !r.AnySlot && r.Op != transport.OpLeave && oneIn(t, 2)
	} else if !r.Shared && client == binaryClient {
		r.Value += "\n" // the separator of the script's replies
	}

	ticket := drawTicket(t, client, r.Shared)
	switch r.Op {
	case transport.OpWait, transport.OpLeave:
		return withWaiterOptions(t, r, ticket)
	case transport.OpLook:
		return pick(t,
			transport.LookRequest(r.Name, r.Name),
			transport.LookRequest(r.Name, transport.CounterKey(r.Name)),
			transport.LastSlotRequest(r.Name, 3),
		)
	case transport.OpRevoke:
		finished := !r.Shared && oneIn(t, 4)
		return transport.RevokeRequest(r.Kind, r.Name, r.Value, finished)
	case transport.OpRecord:
		token := pick[transport.Token](t, 9, 10, 1<<53-2, 1<<53-1)
		value := fmt.Sprintf(`{"token":%d,"client":%d}`, token, client)
		return transport.RecordRequest(r.Name, value, token, oneIn(t, 2), pick(t, 50*ms, time.Hour))
	case transport.OpRelease:
		return withReleaseOptions(t, r, ticket)
	case transport.OpAcquire:
		r.Ticket = pick(t, "", ticket)
		r.Joins = r.Shared && oneIn(t, 3)
		if isOrdinary := r.Kind == (transport.Kind{}); isOrdinary && oneIn(t, 3) {
			r.Spare = pick[uint8](t, 1, 15)
		}
		r.Bound = pick(t, 0, 0, s.now.UnixMicro(), s.now.UnixMicro()+1)
	case transport.OpExtend:
		r.Short = oneIn(t, 2)
	}
	return s.withLease(t, r)
}

// withWaiterOptions draws the fields of a request that joins or leaves the wait list.
func withWaiterOptions(t *rapid.T, r transport.Request, ticket string) transport.Request {
	r.Value = ticket
	r.Wake = r.Op == transport.OpLeave && !oneIn(t, 2)
	if r.Op == transport.OpWait {
		r.LimitReservations(pick(t, 0, ms, 50*ms, time.Second))
		r.RefuseIfTicketAfter(pick(t, 0, 0, epoch.UnixMicro()-1, epoch.UnixMicro()))
	}
	return r
}

// withReleaseOptions draws the fields of a release.
func withReleaseOptions(t *rapid.T, r transport.Request, ticket string) transport.Request {
	r.Ticket = pick(t, "", ticket)
	r.Wake = !oneIn(t, 3)
	if !r.Shared {
		r.Keep = pick(t, 0, 0, 0, 0, 0, 200*ms, 2*time.Second)
		r.Failed = r.Keep > 0 && oneIn(t, 2)
	}
	return r
}

// withLease draws the token and the lifetimes of a request that obtains or keeps a lease.
func (s story) withLease(t *rapid.T, r transport.Request) transport.Request {
	r.Uptime = oneIn(t, 3)
	r.Token = s.token(t, r)
	r.TTL = pick(t, time.Second, 5*time.Second)
	r.Retention = pick(t, time.Minute, time.Minute, time.Second, day, day, day+time.Hour)
	if s.foreign && oneIn(t, 4) {
		r.Retention = 0
	}
	if r.Shared {
		s.varyReader(t, &r)
	}
	return r
}

// varyReader adds what only readers send.
func (s story) varyReader(t *rapid.T, r *transport.Request) {
	if r.Op == transport.OpAcquire {
		if r.Uptime {
			r.MinUptime = pick(t, 0, 100*365*day) // always met, or never
		}
		return
	}

	text, _, _ := s.model.Get(r.Name, s.now)
	if list, ok := transport.ParseReaders(text); ok {
		r.Token = pick(t, r.Token, list.Token)
	}
	r.Op = pick(t, r.Op, r.Op, r.Op, transport.OpSkip)
	if r.Op == transport.OpSkip || r.Op == transport.OpRepair && !oneIn(t, 2) {
		r.Bound = max(r.Token+1, s.token(t, *r))
	}
}

// token draws a number near the counter, near the clock, or at an end of the range.
func (s story) token(t *rapid.T, r transport.Request) transport.Token {
	counter, _ := s.model.Counter(transport.SlotKey(r.Name, int(r.Slot)), s.now)
	const edge = transport.Tolerance
	offset := pick(t, 0, edge, -edge, edge+time.Microsecond, -edge-time.Microsecond, time.Hour, -time.Hour)
	near := s.now.Add(offset).UnixMicro()
	far := pick[transport.Token](t, 0, 1, 2, 9)
	if s.foreign {
		far = pick(t, far, far, memory.MaxCounter-1)
	}

	token := min(pick(t, counter, counter, counter-1, counter+1, near, near, far), memory.MaxCounter-1)
	if r.Shared && r.Op != transport.OpAcquire {
		return max(token, 1)
	}
	return max(token, 0)
}

// drawTicket draws a waiter's ticket. A few have no subscriber, or are not in the waiter's usual form.
func drawTicket(t *rapid.T, client int, reads bool) string {
	since, channel := epoch.UnixMicro()+pick[int64](t, 0, 0, 0, 1), subscribed[client]
	switch pick(t, "usual", "usual", "usual", "usual", "usual", "disconnected", "other form") {
	case "disconnected":
		channel = "absent"
	case "other form":
		if !reads {
			return transport.Ticket(since, channel)
		}
		reads = false
	}

	reservation := pick(t, transport.OverdueTime+100*ms, transport.OverdueTime+ms, 200*ms)
	if reads {
		return transport.ReadingTicket(since+pick[int64](t, 0, 1), reservation, channel)
	}
	return transport.ReservingTicket(since, reservation, channel)
}

// command draws a command that another program runs on one of a lock's keys.
func (s story) command(t *rapid.T) []string {
	name := pick(t, s.names...)
	lock := transport.SlotKey(name, pick(t, 0, 0, 1))
	counter := transport.CounterKey(lock)
	key := pick(t, lock, lock, counter, counter, transport.WaitersKey(name))
	text := pick(t, s.texts...)
	ttl := pick(t, "1000", "86400000") // a second or a day

	return pick(t, [][]string{
		{"DEL", key}, {"DEL", key}, {"GET", key}, {"INCR", lock},
		{"SETNX", key, text}, {"setnx", key, text},
		{"LPUSH", key, "1"}, {"LPUSH", key, "1"},
		{"SET", key, text}, {"SET", key, text, "NX"},
		{"SET", key, text, "PX", ttl}, {"set", key, text, "px", ttl, "nx"},
		{"PEXPIRE", key, ttl}, {"PEXPIRE", key, ttl}, {"PEXPIRE", key, "0"}, {"PEXPIRE", key, "-1"},
		pick(t, s.invalidCommands...),
	}...)
}

// everyReaderList yields each request of a reader for lists with and without marks, and with counters
// around the token and the bound.
func everyReaderList(yield func([]step) bool) {
	token, end := epoch.UnixMicro(), epoch.Add(time.Second)
	requests := readerRequestsWith(token)

	storedStates := []struct{ token, counter transport.Token }{
		{token: token - 1, counter: token - 1},
		{token: token, counter: token},
		{token: token, counter: token + 1},
		{token: token, counter: token + 2},
		{token: token + 1, counter: token + 2},
		{token: token + 2, counter: token + 2},
		{token: token, counter: -1}, // a corrupt counter
	}
	for _, state := range storedStates {
		for _, marked := range []string{"neither", "mine", "yours"} {
			readers := transport.Readers{Token: state.token, Gate: end, Entries: []transport.Reader{
				{Value: "mine", End: end, Marked: marked == "mine"},
				{Value: "yours", End: end, Marked: marked == "yours"},
			}}
			list := step{command: []string{"SET", "a", readers.String(), "PX", "1000"}}
			counter := step{command: []string{"SET", transport.CounterKey("a"), fmt.Sprint(state.counter)}}
			for _, r := range requests {
				if !yield([]step{list, counter, {batch: []transport.Request{r}}}) {
					return
				}
			}
		}
	}
}

// readerRequestsWith returns each request with which a reader of this token obtains or keeps its lease.
func readerRequestsWith(token transport.Token) []transport.Request {
	operations := []transport.Request{
		{Op: transport.OpAcquire},
		{Op: transport.OpConfirm},
		{Op: transport.OpExtend},
		{Op: transport.OpRepair},
		{Op: transport.OpRepair, Bound: token + 2},
		{Op: transport.OpSkip, Bound: token + 2},
		{Op: transport.OpSkip, Bound: token + transport.Tolerance.Microseconds() + 1},
	}
	var requests []transport.Request
	for _, r := range operations {
		r.Name, r.Value = "a", "mine"
		r.Shared, r.Token = true, token
		r.TTL, r.Retention = time.Minute, time.Hour
		requests = append(requests, r)
	}
	return requests
}

// Arguments of RevokeRequest and Request.Release.
const (
	hasFinished, stillRunning = true, false
	wakeWaiter, noWake        = true, false
)

// leaseOps are the operations with which a holder obtains or keeps its lease.
var leaseOps = []transport.Op{transport.OpAcquire, transport.OpConfirm, transport.OpExtend, transport.OpRepair}

// everyRevocation yields, for each kind of lock, each request of a holder that is revoked while
// another client waits.
func everyRevocation(yield func([]step) bool) {
	writer, reader := transport.Kind{}, transport.Kind{Shared: true}
	secondSlot := transport.Kind{Slots: 2, Slot: 1, OnlySlot: true}

	for _, kind := range []transport.Kind{writer, reader, secondSlot} {
		acquire := transport.Request{
			Op: transport.OpAcquire, Kind: kind, Name: "a", Value: "mine",
			Token: epoch.UnixMicro(), TTL: time.Minute, Retention: time.Hour,
		}
		revoke := transport.RevokeRequest(kind, "a", "mine", stillRunning)

		ticket := transport.ReservingTicket(epoch.UnixMicro(), 200*ms, subscribed[1])
		wait := transport.WaitRequest(transport.Kind{}, "a", ticket)
		for _, r := range requestsAroundRevocation(acquire, revoke) {
			orders := [][]transport.Request{
				{revoke, r},       // without a waiter
				{wait, revoke, r}, // the request arrives after the revocation
				{wait, r, revoke}, // the request arrives before it
			}
			for _, batch := range orders {
				if !yield([]step{{batch: []transport.Request{acquire}}, {elapses: 77 * ms}, {batch: batch}}) {
					return
				}
			}
		}
	}
}

// requestsAroundRevocation returns each request that may race with the revocation of a grant.
func requestsAroundRevocation(acquire, revoke transport.Request) []transport.Request {
	withMinHold := acquire.Release(wakeWaiter)
	if !acquire.Shared {
		withMinHold.Keep = time.Second
	}
	revokeFinished := transport.RevokeRequest(acquire.Kind, acquire.Name, acquire.Value, hasFinished)
	requests := []transport.Request{
		revoke, revokeFinished,
		acquire.Release(noWake), acquire.Release(wakeWaiter), withMinHold,
	}
	for _, op := range leaseOps {
		r := acquire
		r.Op = op
		requests = append(requests, r)
	}
	return requests
}

// silentWriter is a story in which a reader waits between two writers, and only the later one comes back.
func silentWriter() []step {
	since := epoch.UnixMicro()
	writer, reader := transport.Kind{}, transport.Kind{Shared: true}
	holder := transport.Request{
		Op: transport.OpAcquire, Kind: reader, Name: "a", Value: "mine",
		Token: since, TTL: time.Minute, Retention: time.Hour,
	}
	silent := transport.WaitRequest(writer, "a", transport.ReservingTicket(since, 200*ms, subscribed[0]))
	between := transport.WaitRequest(reader, "a", transport.ReadingTicket(since+1, 200*ms, subscribed[1]))
	later := transport.WaitRequest(writer, "a", transport.ReservingTicket(since+2, 200*ms, subscribed[2]))

	steps := []step{{batch: []transport.Request{holder, silent, between}}}
	for range 10 {
		steps = append(steps, step{elapses: 250 * ms}, step{batch: []transport.Request{later}})
	}
	return steps
}

// everyState yields each operation with each holder and each text of the counter. Random stories
// would miss some of these.
func everyState(in inputs) iter.Seq[[]step] {
	holders := [][]string{{"DEL", "a"}, {"SET", "a", "mine", "PX", "1000"}, {"SET", "a", "yours", "PX", "1000"}}

	counters := [][]string{{"DEL", transport.CounterKey("a")}}
	tooLarge := []string{"9007199254740992", "9223372036854775807", "99999999999999999999"}
	for _, text := range slices.Concat(in.texts, tooLarge) {
		counters = append(counters, []string{"SET", transport.CounterKey("a"), text})
	}

	withMinHold := transport.Request{Op: transport.OpRelease, Name: "a", Value: "mine", Keep: time.Minute}
	batches := [][]transport.Request{{withMinHold.Release(noWake)}, {withMinHold, withMinHold}}
	tokens := []transport.Token{0, 2, epoch.UnixMicro(), epoch.Add(time.Hour).UnixMicro(), memory.MaxCounter - 1}
	for _, op := range leaseOps {
		for _, token := range tokens {
			r := transport.Request{Op: op, Name: "a", Value: "mine", Token: token, TTL: time.Minute, Retention: time.Hour}
			batches = append(batches, []transport.Request{r})
		}
	}

	return func(yield func([]step) bool) {
		for _, holder := range holders {
			for _, counter := range counters {
				for _, batch := range batches {
					if !yield([]step{{command: holder}, {command: counter}, {batch: batch}}) {
						return
					}
				}
			}
		}
	}
}
