package transport

import (
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/testing/simredis"
)

// These tests count the script calls that reach one server. Package redlock tests the locks behind a
// proxy that shards.

// mixedCalls is the number of requests that fixture.addMixedCalls adds.
const mixedCalls = 5

const crossSlot = "CROSSSLOT Keys in request don't hash to the same slot"

var refusesInfo = infoHook{err: scriptError("NOPERM no info")}

// scriptCallsOfBatch sends requests for several locks, and returns how many scripts the server ran.
func (f *fixture) scriptCallsOfBatch() int {
	f.Helper()
	before := f.link.Traffic().Scripts
	f.addMixedCalls()
	f.sendAndCheck()
	return f.link.Traffic().Scripts - before
}

// probeScript runs the transport's part of the startup check.
func (f *fixture) probeScript() {
	pipe := f.client.Pipeline()
	_, note := f.master.ProbeScript(f.Context(), pipe, "key")
	pipe.Exec(f.Context()) // note reads each command's error
	note()
}

// sourcesDuring returns how many copies of the script's source reach the server during send.
func (f *fixture) sourcesDuring(send func()) (copies int) {
	f.server.Tap(func(_ *simredis.Link, words []string, ran bool) {
		if ran && words[0] == "eval" && strings.Contains(words[1], script) {
			copies++
		}
	})
	send()
	f.server.Tap(nil)
	return copies
}

func TestBatchIsOneScriptCallOnceTheServerHasReportedItsMode(t *testing.T) {
	tests := map[string]func(*redis.Options){
		"kept connection": defaultOptions,

		// The worker may not keep the only connection, so each batch is a connection's first.
		"pool of one": func(o *redis.Options) { o.PoolSize = 1 },
	}
	for name, configure := range tests {
		t.Run(name, func(t *testing.T) {
			withFixture(t, configure, func(f *fixture) {
				f.forgetMode()

				assert.Equal(f, mixedCalls, f.scriptCallsOfBatch(), "while the mode is unknown")
				assert.Equal(f, 1, f.scriptCallsOfBatch(), "afterward")

				time.Sleep(2 * keepTime)
				f.restartServer()

				assert.Equal(f, 1, f.scriptCallsOfBatch(), "on a new connection, after a restart")
			})
		})
	}
}

// serverModes has the answers to INFO, and the script calls that addMixedCalls needs after each.
var serverModes = map[string]struct {
	info        infoHook
	scriptCalls int
}{
	"Redis":           {info: infoHook{text: "# Server\r\nredis_mode:standalone\r\n"}, scriptCalls: 1},
	"Valkey":          {info: infoHook{text: "# Server\r\nserver_mode:standalone\r\n"}, scriptCalls: 1},
	"Redis cluster":   {info: infoHook{text: "# Server\r\nredis_mode:cluster\r\n"}, scriptCalls: mixedCalls},
	"Valkey cluster":  {info: infoHook{text: "# Server\r\nserver_mode:cluster\r\n"}, scriptCalls: mixedCalls},
	"only a run_id":   {info: infoHook{text: "# Server\r\nrun_id:1\r\n"}, scriptCalls: mixedCalls},
	"INFO is refused": {info: refusesInfo, scriptCalls: mixedCalls},
}

func TestBatchIsOneScriptCallOnlyForAStandaloneServer(t *testing.T) {
	for name, tt := range serverModes {
		t.Run(name, func(t *testing.T) {
			withFixture(t, defaultOptions, func(f *fixture) {
				f.client.AddHook(tt.info)
				f.warmUp()

				assert.Equal(f, tt.scriptCalls, f.scriptCallsOfBatch(), "on the same connection")

				time.Sleep(2 * keepTime)

				assert.Equal(f, tt.scriptCalls, f.scriptCallsOfBatch(), "on a newly borrowed connection")
			})
		})
	}
}

func TestFirstBatchFollowsTheModeThatTheStartupCheckFound(t *testing.T) {
	for name, tt := range serverModes {
		for before, wasStandalone := range map[string]bool{"a new client": false, "formerly standalone": true} {
			t.Run(name+", "+before, func(t *testing.T) {
				withFixture(t, defaultOptions, func(f *fixture) {
					f.master.inspection.standalone.Store(wasStandalone)
					f.client.AddHook(tt.info)

					f.probeScript()

					assert.Equal(f, tt.scriptCalls, f.scriptCallsOfBatch())
				})
			})
		}
	}
}

func TestFailedCheckKeepsTheKnownMode(t *testing.T) {
	withFixture(t, defaultOptions, func(f *fixture) {
		heal := f.link.Break(simredis.Fault{Refuses: true})
		f.probeScript()
		heal()

		assert.Equal(f, 1, f.scriptCallsOfBatch())
	})
}

// While an address is being moved, one lane may reach a proxy and another the former server.
func TestBatchFollowsItsOwnConnectionRatherThanTheLastKnownMode(t *testing.T) {
	withFixture(t, defaultOptions, func(f *fixture) {
		f.client.AddHook(refusesInfo)
		f.warmUp()

		f.master.inspection.standalone.Store(true) // as another lane's connection would

		assert.Equal(f, mixedCalls, f.scriptCallsOfBatch())
	})
}

func TestDetourCombinesExtensionsOnlyForAStandaloneServer(t *testing.T) {
	tests := []struct {
		name    string
		prepare func(*fixture)
		want    int
	}{
		{name: "standalone", prepare: (*fixture).warmUp, want: 1},
		{name: "mode unknown", prepare: (*fixture).forgetMode, want: 2},
		{name: "INFO is refused", want: 2, prepare: func(f *fixture) {
			f.client.AddHook(refusesInfo)
			f.warmUp()
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			withFixture(t, defaultOptions, func(f *fixture) {
				tt.prepare(f)
				time.Sleep(2 * keepTime) // the worker returns its connection
				f.restartServer()
				f.client.Ping(f.Context()) // removes that broken connection from the pool
				f.pausePool()
				before := f.link.Traffic().Scripts
				f.addExtension("a")
				f.addExtension("b")

				sources := f.sourcesDuring(f.sendAndCheck)

				assert.Equal(f, tt.want, f.link.Traffic().Scripts-before, "script calls")
				assert.Equal(f, 1, sources, "copies of the source")
			})
		})
	}
}

// A refusal for any other reason may concern only one key, so later batches can succeed.
func TestBatchIsNoLongerCombinedOnlyAfterCrossSlot(t *testing.T) {
	tests := map[string]struct {
		refusal     string
		scriptCalls int
	}{
		"CROSSSLOT":     {refusal: crossSlot, scriptCalls: mixedCalls},
		"ERR CROSSSLOT": {refusal: "ERR " + crossSlot, scriptCalls: mixedCalls},
		"a denied key":  {refusal: deniedKey, scriptCalls: 1},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			withFixture(t, defaultOptions, func(f *fixture) {
				f.refuse("refused", tt.refusal, once)
				f.addExtension("refused")
				f.addMixedCalls()
				f.sendAndCheck()

				assert.Equal(f, tt.scriptCalls, f.scriptCallsOfBatch(), "on the same connection")

				time.Sleep(2 * keepTime)
				f.probeScript()

				assert.Equal(f, tt.scriptCalls, f.scriptCallsOfBatch(), "after a check, on a newly borrowed connection")
			})
		})
	}
}

// The server accepts a combined call if its locks happen to share a slot. Here the batch needs two
// script calls, and the server refuses only the first.
func TestCombinedCallCountsAlthoughAnotherGotCrossSlot(t *testing.T) {
	withFixture(t, defaultOptions, func(f *fixture) {
		f.refuse("refused", crossSlot, once)
		f.warmUp()
		f.addExtension("refused")
		for len(f.batch) < maxBatch+mixedCalls {
			f.addMixedCalls()
		}

		f.sendAndCheck()
	})
}

// A copy for each request would be megabytes, and could take longer than a short TTL's timeout.
func TestBatchSendsTheScriptsSourceOnce(t *testing.T) {
	clients := map[string]func(*fixture){
		"plain":           func(*fixture) {},
		"mode unknown":    (*fixture).forgetMode,
		"INFO is refused": func(f *fixture) { f.forgetMode(); f.client.AddHook(refusesInfo) },
		"wrapped":         func(f *fixture) { f.master = NewRedis(struct{ redis.UniversalClient }{f.client}, 1) },
	}
	moments := map[string]func(*fixture){
		"at startup":              func(*fixture) {},
		"after the startup check": func(f *fixture) { f.master.inspection.lacksScript.Store(true) },
		"after a restart":         func(f *fixture) { f.warmUp(); f.restartServer() },
	}
	for client, setUp := range clients {
		for moment, reach := range moments {
			t.Run(client+", "+moment, func(t *testing.T) {
				withFixture(t, defaultOptions, func(f *fixture) {
					setUp(f)
					reach(f)
					for len(f.batch) < maxBatch/2 {
						f.addMixedCalls()
					}

					assert.Equal(f, 1, f.sourcesDuring(f.sendAndCheck), "copies of the source")
				})
			})
		}
	}
}

// The client retries each request of a refused batch individually. The refusing hook keeps the
// combined call from the server, so every copy that arrives belongs to a retry.
func TestRetriesOfARefusedBatchSendTheScriptsSourceOnlyIfNeeded(t *testing.T) {
	moments := map[string]struct {
		reach  func(*fixture)
		copies int
	}{
		"the server has the script": {reach: (*fixture).warmUp, copies: 0},
		"at startup":                {reach: func(*fixture) {}, copies: 1},
		"after the startup check":   {reach: (*fixture).probeScript, copies: 1},
	}
	for name, moment := range moments {
		t.Run(name, func(t *testing.T) {
			withFixture(t, defaultOptions, func(f *fixture) {
				f.refuse("refused", deniedKey, once)
				moment.reach(f)
				f.addMixedCalls()
				f.addExtension("refused")

				assert.Equal(f, moment.copies, f.sourcesDuring(f.sendAndCheck), "copies of the source")
			})
		})
	}
}
