package transport

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/clock"
)

// LookRequest returns a request that reads one of a lock's keys. On a real server it uses plain
// commands rather than the script, so only the GET permission is required.
//
// The reply is Gone if the key does not exist. Otherwise Holder is the key's value and Quiet is its
// remaining TTL, which is [clock.Forever] if the key never expires and [UnknownLife] if the master
// refuses PTTL. Token is then 0 if the user lacks permission, and 1 if the command is unavailable.
// If the key is not a string, both Err and Quiet are set. Time is 0 if the user is not permitted to
// read the master's clock.
func LookRequest(name, key string) Request { return Request{Op: OpLook, Name: name, Value: key} }

// ValueRequest is like [LookRequest] for a caller that does not read [Reply.Quiet]. It saves the master
// a PTTL.
func ValueRequest(name, key string) Request {
	return Request{Op: OpLook, Name: name, Value: key, TTL: UnknownLife}
}

// TokenKey returns {name}:fence:token, given the key of a lock or slot. A master's counter normally
// equals the holder's token. When the counter is higher, the master stores the token under this key
// so that Status can still report it.
func TokenKey(key string) string { return CounterKey(key) + ":token" }

// NotedToken parses the contents of a [TokenKey]. It returns the token if it belongs to the holder
// with the given value, and 0 otherwise.
func NotedToken(text, value string) Token {
	digits, holder, _ := strings.Cut(text, " ")
	token, err := strconv.ParseInt(digits, 10, 64)
	if err != nil || holder != value {
		return 0
	}
	return token
}

// UnknownLife is the [Reply.Quiet] for a [LookRequest] when the key's TTL is unknown because the
// master refuses PTTL.
const UnknownLife time.Duration = -1

// LastSlotRequest returns a request that finds the highest slot in use among a lock's slots 0
// through slots-1. A slot is in use if its key or counter exists. The slot number is returned in
// [Reply.Token].
//
// On a real server the request runs a small script, so the user needs the same permissions as a
// lock client, as well as access to all of these slots.
func LastSlotRequest(name string, slots int) Request {
	r := Request{Op: OpLook, Name: name, Token: Token(slots)}
	keys := make([]any, 0, 2*slots)
	for slot := range slots {
		key := SlotKey(name, slot)
		keys = append(keys, key, CounterKey(key))
	}
	r.kindKeys = keys
	return r
}

// lastSlotScript implements [LastSlotRequest]. KEYS holds the key and counter for each slot.
const lastSlotScript = `local texts = redis.call('MGET', unpack(KEYS))
for i = #texts, 1, -1 do
  if texts[i] then return math.floor((i - 1) / 2) end
end
return 0`

// ParseCounter parses a stored counter value. If the value is invalid, it returns the same error as
// the script.
func ParseCounter(text string) (Token, error) {
	counted, err := strconv.ParseUint(text, 10, 53)
	if err != nil {
		return 0, scriptError("ERR the fence counter is not a whole number below 2^53")
	}
	return Token(counted), nil
}

// look executes a batch of [OpLook] requests in a single round trip. They have their own queue, so
// the batch contains no other operations.
func (w *worker) look(batch []Call) {
	var sender processor = w.client
	if w.conn != nil {
		sender = w.conn.wire
	}
	pipe := sender.Pipeline()
	var setReplies []func()
	for i := range batch {
		setReplies = append(setReplies, w.addLook(pipe, &batch[i]))
	}
	now := w.addTime(pipe, batch[0].Name)
	if err := Execute(w.ctx, pipe); err != nil {
		fail(batch, err)
		if w.conn != nil {
			w.conn.keep = false
		}
		return
	}
	for _, setReply := range setReplies {
		setReply()
	}
	if w.cluster != nil {
		w.notePrefix(batch[0].Name, now.Args()[3])
	}
	if now.Err() == nil {
		for i := range batch {
			batch[i].Reply.Time = now.Val().UnixMicro()
		}
	}
}

// addLook adds the commands for an [OpLook] call to pipe. After executing the pipeline, the caller
// must call setReply to store the result.
func (w *worker) addLook(pipe redis.Pipeliner, call *Call) (setReply func()) {
	if keys := call.kindKeys; keys != nil {
		last := redis.NewIntCmd(w.ctx, append([]any{"eval", lastSlotScript, len(keys)}, keys...)...)
		last.SetFirstKeyPos(3)
		pipe.Process(w.ctx, last)
		return func() { call.Reply = Reply{Status: Done, Token: last.Val(), Err: last.Err()} }
	}
	text := pipe.Get(w.ctx, call.Value)
	if call.TTL == UnknownLife {
		return func() { call.Reply = lookReply(text, &noLife) }
	}
	life := redis.NewIntCmd(w.ctx, "pttl", call.Value)
	pipe.Process(w.ctx, life)
	return func() { call.Reply = lookReply(text, life) }
}

// noLife stands for the PTTL that a [ValueRequest] does not send.
var noLife redis.IntCmd

// addTime adds a command to pipe that reads the clock of the server storing the named lock. A
// cluster client would send a plain TIME to an arbitrary shard, so for clusters, and for wrappers
// that may hide one, it uses a script routed by the lock's key.
func (w *worker) addTime(pipe redis.Pipeliner, name string) *redis.TimeCmd {
	if w.single != nil {
		return pipe.Time(w.ctx)
	}
	now := redis.NewTimeCmd(w.ctx, "eval", "return redis.call('TIME')", 1, name)
	now.SetFirstKeyPos(3)
	pipe.Process(w.ctx, now)
	return now
}

// lookReply builds the reply to a [LookRequest] from the results of GET and PTTL.
func lookReply(text *redis.StringCmd, life *redis.IntCmd) Reply {
	const gone, lasting = -2, -1 // special PTTL results
	const longest = 1 << 43      // milliseconds; much more would overflow a time.Duration
	reply := Reply{Status: Done, Holder: text.Val(), Err: text.Err()}
	switch {
	case errors.Is(text.Err(), redis.Nil) || life.Val() == gone:
		return Reply{Status: Gone}
	case CauseOf(life.Err()) == CauseNoRights:
		reply.Quiet = UnknownLife
	case life.Err() != nil:
		reply.Quiet, reply.Token = UnknownLife, 1
	case life.Val() == lasting:
		reply.Quiet = clock.Forever
	default:
		reply.Quiet = time.Duration(min(life.Val(), longest)) * time.Millisecond
	}
	return reply
}

// Execute sends a pipeline and returns an error only if it failed as a whole, for example because
// the connection broke. The caller must check this error, since go-redis does not always propagate
// it to the commands. If the server merely refused an individual command, the error is set on that
// command and Execute returns nil.
func Execute(ctx context.Context, pipe redis.Pipeliner) error {
	cmds, err := pipe.Exec(ctx)
	aboutCommand := slices.ContainsFunc(cmds, func(cmd redis.Cmder) bool { return errors.Is(cmd.Err(), err) })
	if aboutCommand && !noConnection(err) {
		return nil
	}
	return err
}
