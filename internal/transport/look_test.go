package transport

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/clock"
)

func TestLookReplyCombinesAKeysValueAndTTL(t *testing.T) {
	const missing, persistent = -2, -1 // special replies to PTTL
	holder, wrongType := redis.NewStringResult("holder", nil), scriptError("WRONGTYPE")
	pttl := func(reply int64) *redis.IntCmd { return redis.NewIntResult(reply, nil) }

	tests := []struct {
		name string
		get  *redis.StringCmd
		pttl *redis.IntCmd
		want Reply
	}{
		{name: "no key", get: redis.NewStringResult("", redis.Nil), pttl: pttl(250), want: Reply{Status: Gone}},
		{name: "expired in between", get: holder, pttl: pttl(missing), want: Reply{Status: Gone}},
		{
			name: "an expiry",
			get:  holder,
			pttl: pttl(250),
			want: Reply{Status: Done, Holder: "holder", Quiet: 250 * time.Millisecond},
		},
		{
			name: "no expiry",
			get:  holder,
			pttl: pttl(persistent),
			want: Reply{Status: Done, Holder: "holder", Quiet: clock.Forever},
		},
		{
			name: "PTTL is denied",
			get:  holder,
			pttl: redis.NewIntResult(0, errNoKeyAccess),
			want: Reply{Status: Done, Holder: "holder", Quiet: UnknownLife},
		},
		{
			name: "PTTL is renamed",
			get:  holder,
			pttl: redis.NewIntResult(0, scriptError("ERR unknown command 'pttl'")),
			want: Reply{Status: Done, Holder: "holder", Quiet: UnknownLife, Token: 1},
		},
		{
			name: "another type",
			get:  redis.NewStringResult("", wrongType),
			pttl: pttl(1000),
			want: Reply{Status: Done, Err: wrongType, Quiet: time.Second},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.want, lookReply(tt.get, tt.pttl))
		})
	}
}

func TestLookReportsTheServerTime(t *testing.T) {
	withPlainAndWrappedClient(t, func(f *fixture) {
		f.server.StepClock(time.Hour)

		earliest := time.Now().Add(time.Hour).UnixMicro()
		reply := f.ask(LookRequest("lock", "lock"))
		latest := time.Now().Add(time.Hour).UnixMicro()

		assert.GreaterOrEqual(f, reply.Time, earliest, "reply: %+v", reply)
		assert.LessOrEqual(f, reply.Time, latest)
	})
}
