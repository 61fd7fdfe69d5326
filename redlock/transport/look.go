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

// LookRequest returns the request that reads one key of a lock. The reply is Gone if there is no such key. Otherwise Holder has its text,
// and Quiet the rest of its life: [clock.Forever] without an expiry, or [UnknownLife]. Quiet is also set beside the error for data of another
// type. Time is 0 if the user may not read the master's clock.
//
// A server gets plain commands instead of the script. So a user with only the right to GET can look.
func LookRequest(name, key string) Request { return Request{Op: OpLook, Name: name, Value: key} }

// TokenKey returns the key under which a master notes the token of the holder of a lock or a slot: {name}:fence:token. It exists only if the
// counter is above that token.
func TokenKey(key string) string { return CounterKey(key) + ":token" }

// NotedToken returns the token in the text of a [TokenKey], or 0 unless it is that of the holder with this value.
func NotedToken(text, value string) Token {
	digits, holder, _ := strings.Cut(text, " ")
	token, err := strconv.ParseInt(digits, 10, 64)
	if err != nil || holder != value {
		return 0
	}
	return token
}

// UnknownLife is the life of a key for a user without the right to PTTL.
const UnknownLife time.Duration = -1

// LastSlotRequest returns the request that searches so many slots. The Token of the reply is the highest slot that has a key or a counter.
// A server gets a small script, so the user needs the rights of a client, and those for all these slots.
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

const lastSlotScript = `local texts = redis.call('MGET', unpack(KEYS))
for i = #texts, 1, -1 do
  if texts[i] then return math.floor((i - 1) / 2) end
end
return 0`

// ParseCounter returns the number in the text of a counter, or the error that the script has for it.
func ParseCounter(text string) (Token, error) {
	counted, err := strconv.ParseUint(text, 10, 53)
	if err != nil {
		return 0, scriptError("ERR the fence counter is not a whole number below 2^53")
	}
	return Token(counted), nil
}

// look carries out a batch of looks in one round trip. They have a queue of their own, so a batch has no other requests.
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
	if now.Err() == nil {
		for i := range batch {
			batch[i].Reply.Time = now.Val().UnixMicro()
		}
	}
}

// addLook adds the commands of a look to a pipeline. After the pipeline has run, setReply sets the reply of the call.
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

// addTime asks the server that has a lock for its time. A cluster client would send a plain TIME to any shard.
func (w *worker) addTime(pipe redis.Pipeliner, name string) *redis.TimeCmd {
	if w.single != nil {
		return pipe.Time(w.ctx)
	}
	now := redis.NewTimeCmd(w.ctx, "eval", "return redis.call('TIME')", 1, name)
	now.SetFirstKeyPos(3)
	pipe.Process(w.ctx, now)
	return now
}

// seen returns the reply to a look.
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

// Execute sends a pipeline, and returns only errors of the connection. The commands do not always have these.
func Execute(ctx context.Context, pipe redis.Pipeliner) error {
	cmds, err := pipe.Exec(ctx)
	aboutCommand := slices.ContainsFunc(cmds, func(cmd redis.Cmder) bool { return errors.Is(cmd.Err(), err) })
	if aboutCommand && !noConnection(err) {
		return nil
	}
	return err
}
