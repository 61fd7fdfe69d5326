package transport

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	lua "github.com/yuin/gopher-lua"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

// fullServer has the same text in the key "taken" and in the error of each write. It is Lua.
const fullServer = `redis = {pcall = function(command, ...)
  local values = {}
  for i, key in ipairs({...}) do values[i] = key == 'taken' and 'rival' .. TEXT or key == 'own' and 'value' end
  if command == 'GET' then return values[1] end
  return ({MGET = values, TIME = {'1', '0'}, PTTL = 1})[command] or {err = '-OOM ' .. TEXT}
end}`

func unsentBatch(requests ...Request) (batch []Call) {
	for _, r := range requests {
		r.Value = "value"
		batch = append(batch, Call{Request: &r, Reply: Reply{Err: errNotSent}})
	}
	return batch
}

func FuzzScriptAnswersEachRequestWhateverTheTexts(f *testing.F) {
	for _, text := range []string{"", "as Redis 6.2 ends it\r\n", "\n7\n7\n7", "\t7\t", "\x00\n"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		batch := unsentBatch(
			Request{Name: "free"},
			Request{Name: "free", Kind: Kind{Shared: true}},
			Request{Name: "taken", Kind: Kind{Slots: 2}, AnySlot: true},
			Request{Name: "own", Op: OpExtend},
			Request{Name: "own", Op: OpRelease},
			Request{Name: "own", Op: OpRelease, Keep: 1e9},
			Request{Name: "taken"},
			Request{Name: "free", Op: OpRelease},
		)
		RunScript(batch, func(keys, args []string) string {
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
			testenv.NoError(t, state.DoString(fullServer+"\n"+script))
			return state.ToString(-1)
		})
		writes, held, gone := batch[:6], batch[6].Reply, batch[7].Reply
		for i, call := range writes {
			if CauseOf(call.Reply.Err) != CauseOutOfMemory {
				t.Errorf("request %d: %+v, want the server's error", i, call.Reply)
			}
		}
		if held.Status != Held || !strings.HasPrefix(held.Holder, "rival") || gone.Status != Gone {
			t.Errorf("the last replies are %+v and %+v, want held and gone", held, gone)
		}
	})
}

func mixedBatch() []Call {
	return unsentBatch(Request{}, Request{Op: OpConfirm}, Request{Kind: Kind{Slots: 2}, AnySlot: true}, Request{Op: OpRelease})
}

const mixedReply = "17\nA18\nS1\trival\t\t19\nH0 rival\n5 6 0"

// malformedReplies returns mixedReply with one defect each.
func malformedReplies() (replies []string) {
	for _, change := range [][2]string{
		{mixedReply, ""}, {"17\n", ""}, {"17", "EOOM\r\n"}, {"17", "17\n17"}, {"17", ""}, {"17", "-17"}, {"17", "+17"}, {"17", "17 "},
		{"17", "9007199254740992"}, {"17", "A17"}, {"17", "Gone"}, {"17", "S0\t\t17"}, {"A18", "A"},
		{"S1", "S2"}, {"S1", "S-2"}, {"S1", "S1\t"}, {"\t\t", "\t"}, {"S1\trival\t\t", ""}, {"\t19", "\tS1"},
		{"H0 rival", "H0"}, {"H0", "Hx"}, {"\n5 6 0", ""}, {"5 6 0", "5"}, {"5 6 0", "5 x 0 "}, {"5 6 0", "5 6 0\n"},
	} {
		replies = append(replies, strings.Replace(mixedReply, change[0], change[1], 1))
	}
	return replies
}

func countMalformed(batch []Call) (n int) {
	for _, call := range batch {
		if errors.Is(call.Reply.Err, errMalformed) {
			n++
		}
	}
	return n
}

func TestParseFailsTheWholeBatchIfTheReplyIsMalformed(t *testing.T) {
	batch := mixedBatch()
	if parse(mixedReply, batch); countMalformed(batch) > 0 {
		t.Fatalf("the sound reply gives %+v", batch)
	}
	for _, text := range malformedReplies() {
		batch := mixedBatch()
		if parse(text, batch); countMalformed(batch) != len(batch) {
			t.Errorf("%q fails %d of %d requests", text, countMalformed(batch), len(batch))
		}
	}
}

func FuzzParseGrantsOnlyByTheRequestsOwnLine(f *testing.F) {
	for _, text := range append(malformedReplies(), mixedReply) {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		batch, lines := mixedBatch(), strings.Split(text, "\n")
		if parse(text, batch); countMalformed(batch) == len(batch) {
			return
		}
		if countMalformed(batch) > 0 || len(lines) != len(batch)+1 {
			t.Fatalf("%d lines give %+v", len(lines), batch)
		}
		for i, call := range batch {
			answer := lines[i][strings.LastIndexByte(lines[i], '\t')+1:]
			if call.succeeded() && fmt.Sprintf("%0*d", len(answer), call.Reply.Token) != answer {
				t.Errorf("%q gives %+v", lines[i], call.Reply)
			}
		}
	})
}
