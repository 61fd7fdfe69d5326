package transport

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/clock"
)

func TestLookReplyCombinesAKeysValueAndTTL(t *testing.T) {
	text, wrongType := redis.NewStringResult("holder", nil), scriptError("WRONGTYPE")
	for about, c := range map[string]struct {
		text *redis.StringCmd
		life *redis.IntCmd
		want Reply
	}{
		"no key":             {redis.NewStringResult("", redis.Nil), redis.NewIntResult(250, nil), Reply{Status: Gone}},
		"expired in between": {text, redis.NewIntResult(-2, nil), Reply{Status: Gone}},
		"an expiry":          {text, redis.NewIntResult(250, nil), Reply{Holder: "holder", Quiet: 250 * time.Millisecond}},
		"no expiry":          {text, redis.NewIntResult(-1, nil), Reply{Holder: "holder", Quiet: clock.Forever}},
		"no right to PTTL":   {text, redis.NewIntResult(0, errNoKeyAccess), Reply{Holder: "holder", Quiet: UnknownLife}},
		"another type":       {redis.NewStringResult("", wrongType), redis.NewIntResult(1000, nil), Reply{Err: wrongType, Quiet: time.Second}},
	} {
		if got := lookReply(c.text, c.life); got != c.want {
			t.Errorf("%s: got %+v, want %+v", about, got, c.want)
		}
	}
}

func TestLookReportsTheTimeOfTheServer(t *testing.T) {
	onBothPaths(t, func(f *fixture) {
		f.server.StepClock(time.Hour)
		earliest := time.Now().Add(time.Hour).UnixMicro()
		reply := f.ask(LookRequest("lock", "lock"))
		if latest := time.Now().Add(time.Hour).UnixMicro(); reply.Time < earliest || reply.Time > latest {
			f.Errorf("got %+v, want a time from %d to %d", reply, earliest, latest)
		}
	})
}
