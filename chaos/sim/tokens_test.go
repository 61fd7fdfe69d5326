//go:build !race

package sim

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestTryAcquireGrantsUniqueOrderedTokens(t *testing.T) { findNoViolation(t, 5_000) }

// findNoViolation lets the adversary search for a mistake in the proof of docs/tokens.md. It must reach each important state often enough.
func findNoViolation(t *testing.T, schedules int) {
	before, reached := runtime.NumGoroutine(), map[string]int{}
	if seed, history := findViolation(schedules, sound, "", reached); history != "" {
		t.Fatalf("schedule %d:\n%s", seed, history)
	}
	testenv.NoMoreGoroutines(t, before)
	for state, perMille := range map[string]int{
		"schedules with two grants":                    200,
		"grants begun after another had returned":      150,
		"grants, fast path":                            500,
		"grants, slow path":                            100,
		"grants, slow path, a key gone before":         50,
		"grants, slow path, more than one round of it": 1,
		"confirmations refused: gone":                  500,
		"confirmations refused: held":                  200,
		"confirmations refused: ahead":                 20,
		"repairs":                                      5,
	} {
		t.Logf("%9d %s", reached[state], state)
		if least := schedules * perMille / 1000; reached[state] < least {
			t.Errorf("only %d %s: want %d", reached[state], state, least)
		}
	}
}

func TestTryAcquireOrdersTheTokensOfSlotsAndReaders(t *testing.T) {
	const schedules = 1_000
	var k kernel
	defer k.close()
	for state, kind := range map[string]transport.Kind{"grants in different slots": {Slots: 2}, "readers with one token": {Shared: true}} {
		reached := map[string]int{}
		for seed := range schedules {
			if a := runAdversary(&k, seed, kind, sound, reached); a.violation != "" {
				t.Fatalf("%+v, schedule %d:\n%s", kind, seed, &a.history)
			}
		}
		for _, state := range []string{state, "grants, slow path", "grants begun after another had returned"} {
			if t.Logf("%+v: %d %s", kind, reached[state], state); reached[state] < schedules/20 {
				t.Errorf("%+v: too few %s", kind, state)
			}
		}
	}
}

// The same schedules find a violation as soon as the script lacks a part. (redlock/model prints the shortest schedule for each.)
func TestTryAcquireNeedsEachPartOfTheScript(t *testing.T) {
	for f, kinds := range map[flaw][]string{noOwnerGuard: {"duplicate"}, noCountGuard: {"duplicate", "inversion"}, noCounting: {"duplicate"}} {
		for _, kind := range kinds {
			seed, history := findViolation(100_000, f, kind, map[string]int{})
			if history == "" {
				t.Fatalf("%s: no %s in %d schedules", f, kind, seed)
			}
			t.Logf("%s: the first %s is in schedule %d", f, kind, seed)
		}
	}
}

func TestAdversaryRepeatsASchedule(t *testing.T) {
	var k kernel
	defer k.close()
	for seed := range 100 {
		run := func() string {
			return runAdversary(&k, seed, transport.Kind{}, sound, map[string]int{}).history.String()
		}
		if one, two := run(), run(); one != two {
			t.Fatalf("schedule %d:\n%sand the second time:\n%s", seed, one, two)
		}
	}
}

// findViolation returns the first schedule with a violation of that kind. The history is empty if there is none.
func findViolation(schedules int, f flaw, kind string, reached map[string]int) (seed int, history string) {
	var k kernel
	defer k.close()
	for seed := range schedules {
		if a := runAdversary(&k, seed, transport.Kind{}, f, reached); a.violation != "" && strings.HasPrefix(a.violation, kind) {
			return seed, a.history.String()
		}
	}
	return schedules, ""
}

// A tokenCheck judges the grants of one schedule.
type tokenCheck struct {
	grants    []*attempt     // in the order in which they were returned
	violation string         // the first one
	reached   map[string]int // how often schedules got to certain states
	history   strings.Builder
}

// An attempt is one acquisition.
type attempt struct {
	name          string // "2b" is the second of client 2
	earlier       int    // how many grants were returned before it began
	token         redlock.Token
	slot          int
	reader        bool
	confirmations []*transport.Request // the slow path
	confirmed     [masterCount]bool
	lostKey       bool // a master lost its key between the acquire and the confirmation
}

func (c *tokenCheck) begin(name string) *attempt {
	c.logf("%s begins", name)
	return &attempt{name: name, earlier: len(c.grants)}
}

// received notes a reply or a timeout.
func (c *tokenCheck) received(a *attempt, master int, call transport.Call) {
	reply := call.Reply
	if reply.Err != nil {
		c.logf("%s gives up on master %d", a.name, master)
		return
	}
	c.logf("%s receives from master %d: %v, counter %d", a.name, master, reply.Status, reply.Token)
	if call.Op == transport.OpConfirm && !slices.Contains(a.confirmations, call.Request) {
		a.confirmations = append(a.confirmations, call.Request)
	}
	c.count("repairs", call.Op == transport.OpRepair && reply.Status == transport.Done)
	c.count("confirmations refused: "+reply.Status.String(), call.Op == transport.OpConfirm && reply.Status != transport.Done)
}

// grant checks a new token: no other grant has it, and those that were returned before the request have smaller ones. Each slot
// has its own tokens, and readers may share one.
func (c *tokenCheck) grant(a *attempt, token redlock.Token) {
	c.logf("%s is granted token %d", a.name, token)
	for i, other := range c.grants {
		switch {
		case other.slot != a.slot:
			c.count("grants in different slots", true)
		case other.token == token && other.reader && a.reader:
			c.count("readers with one token", true)
		case other.token == token:
			c.fail("duplicate: %s and %s both have the token %d", other.name, a.name, token)
		case i < a.earlier && other.token > token:
			c.fail("inversion: %s has the token %d, and %s, which began later, %d", other.name, other.token, a.name, token)
		}
	}
	a.token, c.grants = token, append(c.grants, a)
	c.count("schedules with two grants", len(c.grants) == 2)
	c.count("grants begun after another had returned", a.earlier > 0)
	c.count("grants, fast path", len(a.confirmations) == 0)
	c.count("grants, slow path", len(a.confirmations) > 0)
	c.count("grants, slow path, a key gone before", len(a.confirmations) > 0 && a.lostKey)
	c.count("grants, slow path, more than one round of it", len(a.confirmations) > 1)
}

func (c *tokenCheck) count(state string, reached bool) {
	if reached {
		c.reached[state]++
	}
}

func (c *tokenCheck) fail(format string, args ...any) {
	if c.violation == "" {
		c.violation = fmt.Sprintf(format, args...)
		c.logf("%s", c.violation)
	}
}

func (c *tokenCheck) logf(format string, args ...any) { fmt.Fprintf(&c.history, format+"\n", args...) }
