package check

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/redlock"
)

func TestStreamingVerdictAgreesWithJudge(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		guard := rapid.SampledFrom(chaos.Guards()).Draw(t, "guard")
		var h chaos.History
		var r StreamingVerdict
		register := chaos.NewRegister(chaos.NewMemory(guard, 0), func(e chaos.Event) {
			h = append(h, e)
			r.Add(e, guard)
		})
		type visit struct {
			token redlock.Token
			found chaos.Snapshot
		}
		inside := map[string]visit{}
		for token := range rapid.IntRange(1, 30).Draw(t, "operations") {
			client := rapid.SampledFrom([]string{"1", "2", "3"}).Draw(t, "client")
			if v, in := inside[client]; in {
				register.Write(client, v.token, v.found, v.found.Value+1)
				delete(inside, client)
			} else if found, err := register.Read(client, redlock.Token(token+1)); err == nil {
				inside[client] = visit{redlock.Token(token + 1), found}
			}
		}
		v := Judge(h, Criteria{Guard: guard, Reached: true})
		r.Outcome = v.Outcome
		if r.Verdict != v || r.Shared != 0 || (r.Damage() > 0) != (v.Outcome == chaos.Breaks) {
			t.Fatalf("%+v, want %+v: %v", r, v, h)
		}
	})
}

func TestStreamingVerdictCountsSharedTokens(t *testing.T) {
	var r StreamingVerdict
	for _, e := range []chaos.Event{
		{Actor: "1", Kind: chaos.Read, Token: 7},
		{Actor: "2", Kind: chaos.Read, Token: 7},
		{Actor: "3", Kind: chaos.Read, Token: 8},
	} {
		r.Add(e, chaos.GuardReadsWrites)
	}
	if r.Shared != 1 || r.Damage() != 1 {
		t.Errorf("%+v", r)
	}
}

func TestStreamingVerdictCountsDamage(t *testing.T) {
	read := func(token redlock.Token) chaos.Event { return chaos.Event{Kind: chaos.Read, Token: token} }
	wrote := chaos.Event{Kind: chaos.Wrote, Value: 1}
	lost := chaos.Event{Kind: chaos.Wrote, Value: 1, Lost: true}
	for name, test := range map[string]struct {
		history chaos.History
		guard   chaos.Guard
		want    int
	}{
		"a shared token, reads not guarded": {chaos.History{read(7), read(7)}, chaos.GuardWrites, 0},
		"reads without tokens":              {chaos.History{read(0), read(0)}, chaos.GuardReadsWrites, 0},
		"a lost update":                     {chaos.History{lost}, chaos.NoGuard, 1},
		"a repeated value":                  {chaos.History{wrote, wrote}, chaos.NoGuard, 1},
		"a write that is both":              {chaos.History{wrote, lost}, chaos.NoGuard, 1},
		"a client gives up":                 {chaos.History{{Kind: chaos.GaveUp}}, chaos.NoGuard, 1},
	} {
		var v StreamingVerdict
		for _, e := range test.history {
			v.Add(e, test.guard)
		}
		if got := v.Damage(); got != test.want {
			t.Errorf("%s: Damage = %d, want %d", name, got, test.want)
		}
	}
}

func TestStreamingVerdictCountsOperations(t *testing.T) {
	var v StreamingVerdict
	for _, e := range []chaos.Event{
		{Kind: chaos.Read, Token: 8},
		{Kind: chaos.Read, Token: 7},
		{Kind: chaos.Wrote, Token: 8, Value: 1},
		{Kind: chaos.Refused, Op: chaos.Read, Token: 9},
		{Kind: chaos.Refused, Op: chaos.Read},
		{Kind: chaos.Refused, Op: chaos.Wrote},
	} {
		v.Add(e, chaos.GuardWrites)
	}
	if v.Reads != 2 || v.Writes != 1 || v.RefusedReads != 2 || v.Largest() != 8 {
		t.Errorf("%+v, want 2 reads, 1 write, 2 refused reads and largest token 8", v)
	}
}
