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

// LookRequest returns the request that reads one key of a lock. A real server gets plain commands
// for it instead of the script, so the user needs only the right to GET.
//
// The reply is Gone if the key does not exist. Otherwise Holder is the key's text, and Quiet is the
// rest of the key's life. Quiet is [clock.Forever] if the key has no expiry, and [UnknownLife] if
// the user may not ask. For a key with data of another type, the reply has an error and also Quiet.
// Time is 0 if the user may not read the master's clock.
func LookRequest(name, key string) Request { return Request{Op: OpLook, Name: name, Value: key} }

// TokenKey returns the key {name}:fence:token for the key of a lock or a slot. Usually a master's
// counter shows the holder's token. If the counter is higher, the master stores the token under
// this key, so that Status can still show it.
func TokenKey(key string) string { return CounterKey(key) + ":token" }

// NotedToken returns the token from the text of a [TokenKey], if the text belongs to the holder
// with this value. Otherwise it returns 0.
func NotedToken(text, value string) Token {
	digits, holder, _ := strings.Cut(text, " ")
	token, err := strconv.ParseInt(digits, 10, 64)
	if err != nil || holder != value {
		return 0
	}
	return token
}

// UnknownLife is the [Reply.Quiet] for a [LookRequest] if the user may not run PTTL, so that the
// rest of the key's life is not known.
const UnknownLife time.Duration = -1

// LastSlotRequest returns the request that finds the highest slot of a lock that is in use, among
// the slots 0 to slots-1. A slot is in use if it has a key or a counter. The Token of the reply is
// the number of that slot.
//
// A real server runs a small script for this, so the user needs the rights of a client, and access
// to all these slots.
func LastSlotRequest(name string, slots int) Request {
	r := Request{Op: OpLook, Name: name, Token: Token(slots)}
	keys := make([]any, 0, 2*slots)
	for slot := range slots {
		key := SlotKey(name, slot)
		keys = append(keys, key, CounterKey(key))
	}
	r.kindKeys = &keys
	return r
}

// lastSlotScript carries out a [LastSlotRequest]. Its keys are the key and the counter of each
// slot.
const lastSlotScript = `local texts = redis.call('MGET', unpack(KEYS))
for i = #texts, 1, -1 do
  if texts[i] then return math.floor((i - 1) / 2) end
end
return 0`

// ParseCounter returns the number in the text of a counter. For an invalid text, it returns the
// same error as the script.
func ParseCounter(text string) (Token, error) {
	counted, err := strconv.ParseUint(text, 10, 53)
	if err != nil {
		return 0, scriptError("ERR the fence counter is not a whole number below 2^53")
	}
	return Token(counted), nil
}

// look carries out a batch of requests that only read ([OpLook]), in one round trip. Such requests
// have a queue of their own, so the batch has no others.
func (w *worker) look(batch []Call) {
	var to processor = w.client
	if w.conn != nil {
		to = w.conn.wire
	}
	pipe := to.Pipeline()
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

// addLook adds the commands for one [OpLook] to a pipeline. After the pipeline has run, the caller
// must call setReply, which sets the reply of the call.
func (w *worker) addLook(pipe redis.Pipeliner, call *Call) (setReply func()) {
	if keys := call.furtherKeys(); keys != nil {
		last := redis.NewIntCmd(w.ctx, append([]any{"eval", lastSlotScript, len(keys)}, keys...)...)
		last.SetFirstKeyPos(3)
		pipe.Process(w.ctx, last)
		return func() { call.Reply = Reply{Token: last.Val(), Err: last.Err()} }
	}
	text, life := pipe.Get(w.ctx, call.Value), redis.NewIntCmd(w.ctx, "pttl", call.Value)
	pipe.Process(w.ctx, life)
	return func() { call.Reply = seen(text, life) }
}

// addTime adds a command to a pipeline, to read the clock of the server that has the named lock.
// For a cluster, the command is a script with the lock's key, because a cluster client would send a
// plain TIME to any shard.
func (w *worker) addTime(pipe redis.Pipeliner, name string) *redis.TimeCmd {
	if w.single != nil {
		return pipe.Time(w.ctx)
	}
	now := redis.NewTimeCmd(w.ctx, "eval", "return redis.call('TIME')", 1, name)
	now.SetFirstKeyPos(3)
	pipe.Process(w.ctx, now)
	return now
}

// seen builds the reply to a [LookRequest] from the results of GET and PTTL.
func seen(text *redis.StringCmd, life *redis.IntCmd) Reply {
	const gone, lasting = -2, -1 // replies of PTTL
	const longest = 1 << 43      // milliseconds; much more would overflow a duration
	reply := Reply{Holder: text.Val(), Err: text.Err()}
	switch {
	case errors.Is(text.Err(), redis.Nil) || life.Val() == gone:
		return Reply{Status: Gone}
	case life.Err() != nil:
		reply.Quiet = UnknownLife
	case life.Val() == lasting:
		reply.Quiet = clock.Forever
	default:
		reply.Quiet = time.Duration(min(life.Val(), longest)) * time.Millisecond
	}
	return reply
}

// Execute sends a pipeline, and returns an error only if the pipeline as a whole has failed, for
// example because its connection broke. The caller must check that error, because go-redis does not
// always set it on the commands. If the server has refused only one command, that command has the
// error, and Execute returns nil.
func Execute(ctx context.Context, pipe redis.Pipeliner) error {
	cmds, err := pipe.Exec(ctx)
	aboutCommand := slices.ContainsFunc(cmds, func(cmd redis.Cmder) bool { return errors.Is(cmd.Err(), err) })
	if aboutCommand && !noConnection(err) {
		return nil
	}
	return err
}
