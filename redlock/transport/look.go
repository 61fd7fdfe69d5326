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

// fits reports whether a call may join a batch. A batch has only looks, or none.
func fits(batch []Call, call *Call) bool {
	return len(batch) == 0 || (batch[0].Op == OpLook) == (call.Op == OpLook)
}

// look carries out a batch of looks in one round trip.
func (w *worker) look(batch []Call) {
	var to processor = w.client
	if w.conn != nil {
		to = w.conn.wire
	}
	pipe := to.Pipeline()
	texts, lives := make([]*redis.StringCmd, len(batch)), make([]*redis.IntCmd, len(batch))
	for i := range batch {
		texts[i], lives[i] = pipe.Get(w.ctx, batch[i].Value), redis.NewIntCmd(w.ctx, "pttl", batch[i].Value)
		pipe.Process(w.ctx, lives[i])
	}
	now := pipe.Time(w.ctx)
	if err := Execute(w.ctx, pipe); err != nil {
		fail(batch, err)
		if w.conn != nil {
			w.conn.keep = false
		}
		return
	}
	for i := range batch {
		batch[i].Reply = seen(texts[i], lives[i])
		if now.Err() == nil {
			batch[i].Reply.Time = now.Val().UnixMicro()
		}
	}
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
