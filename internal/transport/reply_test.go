package transport

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	lua "github.com/yuin/gopher-lua"
)

// fullServer is a Lua stub for a server that is out of memory. The test holds the key "own", and a
// rival holds "taken". The global TEXT appears in the rival's value and in the error of each write.
const fullServer = `redis = {pcall = function(command, ...)
  local stored = {own = 'value', taken = 'rival' .. TEXT}
  local values = {}
  for i, key in ipairs({...}) do
    values[i] = stored[key] or false -- Redis passes a missing value as false
  end

  if command == 'GET' then return values[1] end
  if command == 'MGET' then return values end
  if command == 'TIME' then return {'1', '0'} end
  if command == 'PTTL' then return 1 end
  return {err = '-OOM ' .. TEXT}
end}`

// Newlines and tabs separate the parts of a reply. If a holder's value or an error message contains
// them, each request must still get its own answer.
func FuzzScriptAnswersEachRequestWhateverTheTexts(f *testing.F) {
	for _, text := range []string{"", "as Redis 6.2 ends it\r\n", "\n7\n7\n7", "\t7\t", "\x00\n"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		mustWrite := unsentBatch(
			Request{Name: "free", Op: OpAcquire},
			Request{Name: "free", Op: OpAcquire, Shared: true},
			Request{Name: "taken", Op: OpAcquire, Slots: 2, AnySlot: true},
			Request{Name: "own", Op: OpExtend},
			Request{Name: "own", Op: OpRelease},
			Request{Name: "own", Op: OpRelease, Keep: time.Second},
		)
		onlyRead := unsentBatch(
			Request{Name: "taken", Op: OpAcquire},
			Request{Name: "free", Op: OpRelease},
		)
		batch := slices.Concat(mustWrite, onlyRead)

		RunScript(batch, func(keys, args []string) string {
			return evalOnFullServer(t, text, keys, args)
		})

		writes, reads := batch[:len(mustWrite)], batch[len(mustWrite):]
		for i, call := range writes {
			assert.Equal(t, CauseOutOfMemory, CauseOf(call.Reply.Err), "request %d: %+v", i, call.Reply)
		}
		held, gone := reads[0].Reply, reads[1].Reply
		assert.Equal(t, Held, held.Status, "reply: %+v", held)
		assert.Regexp(t, "^rival", held.Holder)
		assert.Equal(t, Gone, gone.Status, "reply: %+v", gone)
	})
}

// mixedBatch returns four calls whose replies have different forms.
func mixedBatch() []Call {
	return unsentBatch(
		Request{Op: OpAcquire},
		Request{Op: OpConfirm},
		Request{Op: OpAcquire, Slots: 2, AnySlot: true},
		Request{Op: OpRelease},
	)
}

// mixedReply is a valid reply to mixedBatch.
const mixedReply = "17\n" + // granted with token 17
	"A18\n" + // the counter is ahead, at 18
	"S1\trival\t\t19\n" + // a rival holds slot 0, and slot 1 is granted with token 19
	"H0 rival\n" + // held by a rival
	"5 6 0" // the footer: seconds, microseconds and uptime

type malformedReply struct{ name, text string }

// malformedReplies returns copies of mixedReply with one defect each.
func malformedReplies() []malformedReply {
	replace := func(from, to string) string { return strings.Replace(mixedReply, from, to, 1) }
	return []malformedReply{
		// The wrong number of lines.
		{name: "empty reply", text: ""},
		{name: "missing line", text: replace("17\n", "")},
		{name: "newline in an error", text: replace("17", "EOOM\r\n")},
		{name: "extra line", text: replace("17", "17\n17")},

		// An invalid token.
		{name: "empty token", text: replace("17", "")},
		{name: "negative token", text: replace("17", "-17")},
		{name: "token with a plus sign", text: replace("17", "+17")},
		{name: "space after the token", text: replace("17", "17 ")},
		{name: "token of 2^53", text: replace("17", "9007199254740992")},
		{name: "ahead without a counter", text: replace("A18", "A")},

		// An answer that does not fit the request.
		{name: "ahead for an acquire", text: replace("17", "A17")},
		{name: "text after G", text: replace("17", "Gone")},
		{name: "unrequested survey", text: replace("17", "S0\t\t17")},

		// An invalid survey of slots.
		{name: "slot too high", text: replace("S1", "S2")},
		{name: "slot too low", text: replace("S1", "S-2")},
		{name: "too many holders", text: replace("S1", "S1\t")},
		{name: "too few holders", text: replace("\t\t", "\t")},
		{name: "missing survey", text: replace("S1\trival\t\t", "")},
		{name: "nested survey", text: replace("\t19", "\tS1")},

		// An invalid refusal.
		{name: "no holder", text: replace("H0 rival", "H0")},
		{name: "TTL is not a number", text: replace("H0", "Hx")},

		// An invalid footer.
		{name: "missing footer", text: replace("\n5 6 0", "")},
		{name: "short footer", text: replace("5 6 0", "5")},
		{name: "text in the footer", text: replace("5 6 0", "5 x 0 ")},
		{name: "newline after the footer", text: replace("5 6 0", "5 6 0\n")},
	}
}

func TestParseFailsTheWholeBatchIfTheReplyIsMalformed(t *testing.T) {
	batch := mixedBatch()
	parse(mixedReply, batch)
	require.Zero(t, countMalformed(batch), "the valid reply gives %+v", batch)

	for _, tt := range malformedReplies() {
		t.Run(tt.name, func(t *testing.T) {
			batch := mixedBatch()

			parse(tt.text, batch)

			for i, call := range batch {
				assert.ErrorIs(t, call.Reply.Err, errMalformed, "call %d, reply %q", i, tt.text)
			}
		})
	}
}

// Whatever the reply, parse either fails the whole batch, or takes each token from the last field of
// the request's own line.
func FuzzParseGrantsOnlyByTheRequestsOwnLine(f *testing.F) {
	for _, reply := range malformedReplies() {
		f.Add(reply.text)
	}
	f.Add(mixedReply)

	f.Fuzz(func(t *testing.T, text string) {
		batch, lines := mixedBatch(), strings.Split(text, "\n")

		parse(text, batch)

		if countMalformed(batch) == len(batch) {
			return
		}
		require.Zero(t, countMalformed(batch), "only some calls have failed: %+v", batch)
		require.Len(t, lines, len(batch)+1, "one line per call, and the footer")
		for i, call := range batch {
			fields := strings.Split(lines[i], "\t")
			answer := fields[len(fields)-1]
			if call.succeeded() {
				paddedToken := fmt.Sprintf("%0*d", len(answer), call.Reply.Token) // the line may have leading zeros
				assert.Equal(t, answer, paddedToken, "token from the line %q", lines[i])
			}
		}
	})
}

// evalOnFullServer runs the script on fullServer with text as TEXT, and returns its reply.
func evalOnFullServer(t *testing.T, text string, keys, args []string) string {
	t.Helper()
	state := lua.NewState()
	defer state.Close()
	for name, words := range map[string][]string{"KEYS": keys, "ARGV": args} {
		list := state.NewTable()
		for _, word := range words {
			list.Append(lua.LString(word))
		}
		state.SetGlobal(name, list)
	}
	state.SetGlobal("TEXT", lua.LString(text))
	require.NoError(t, state.DoString(fullServer+"\n"+script))
	return state.ToString(-1)
}

// unsentBatch returns a batch of calls that have no replies yet.
func unsentBatch(requests ...Request) (batch []Call) {
	for _, r := range requests {
		r.Value = "value"
		batch = append(batch, Call{Request: &r})
	}
	return batch
}

// countMalformed returns how many calls have failed with errMalformed.
func countMalformed(batch []Call) (n int) {
	for _, call := range batch {
		if errors.Is(call.Reply.Err, errMalformed) {
			n++
		}
	}
	return n
}
