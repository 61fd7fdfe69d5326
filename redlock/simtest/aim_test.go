package simtest

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/quorumlock/quorumlock/redlock/internal/simredis"
)

// An aim makes a fault wait for a step of a call. Some code of the client runs only after a fault
// during one round trip, and a fault at a random time hardly ever hits that.
type aim struct {
	Client int
	Step   step
	Skip   int           `yaml:",omitempty"` // so many such requests to a master pass first
	Ran    bool          `yaml:",omitempty"` // it waits until a master has run the request
	After  time.Duration `yaml:",omitempty"` // from the step to the fault; 0 hits the request or its reply
}

func (a *aim) String() string {
	if a.Ran {
		return fmt.Sprintf("a master has run the step %q of client %d", a.Step, a.Client)
	}
	return fmt.Sprintf("client %d has sent the step %q", a.Client, a.Step)
}

// A step is a kind of request. Most steps have the name of their operation in the script.
type step string

const (
	acquiring        step = "acquire"
	confirming       step = "confirm"
	placingHold      step = "hold" // an extension beyond the first lease
	extending        step = "extend"
	repairing        step = "repair"
	releasing        step = "release"
	repeatingRelease step = "repeated-release" // the master has had this release before
	rollingBack      step = "rollback"         // the release of a call that has had no grant
	polling          step = "wait"
	leaving          step = "leave"
	subscribing      step = "subscribe"
	revoking         step = "revoke"
)

// stepsHit counts the aimed faults of all plans that have begun, by step.
var stepsHit = map[step]*atomic.Int64{
	acquiring: {}, confirming: {}, placingHold: {}, extending: {}, repairing: {}, releasing: {},
	repeatingRelease: {}, rollingBack: {}, polling: {}, leaving: {}, subscribing: {}, revoking: {},
}

// A trigger is an aim that waits for its step. run.mu guards it.
type trigger struct {
	*aim
	seen  map[int]int // the steps so far, by master
	fired chan struct{}
}

// A tap is one end of the link between a client and a master.
type tap struct {
	client, master int
	ran            bool // it is the master's end
}

// A keyHistory is what a tap has seen of the requests with one value.
type keyHistory struct {
	firstLease int // in milliseconds
	released   bool
}

type tappedValue struct {
	tap
	value string
}

// awaitStep reports whether the step of an aim has come before the end of the plan.
func (r *run) awaitStep(a *aim) bool {
	t := &trigger{aim: a, seen: map[int]int{}, fired: make(chan struct{})}
	r.mu.Lock()
	r.triggers = append(r.triggers, t)
	r.mu.Unlock()
	select {
	case <-t.fired:
		stepsHit[a.Step].Add(1)
		return a.After == 0 || sleep(r.active, a.After)
	case <-r.active.Done():
		return false
	}
}

// tapNetwork lets the triggers see all commands from now on.
func (r *run) tapNetwork() {
	r.histories = map[tappedValue]keyHistory{}
	for i, master := range r.masters {
		master.Tap(func(from *simredis.Link, words []string, ran bool) { r.tapCommand(i, from, words, ran) })
	}
}

// tapCommand gets each command when a client sends it, and when a master has run it. The network's
// mutex is held, so another goroutine does the work. That is early enough, because virtual time
// stands still until it has ended, and every packet needs time.
func (r *run) tapCommand(master int, from *simredis.Link, words []string, ran bool) {
	requests := requestsIn(words)
	if len(requests) == 0 {
		return
	}
	go func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		client := slices.IndexFunc(r.processes, func(p *process) bool { return p.links[master] == from })
		at := tap{client, master, ran}
		for _, request := range requests {
			r.fireTriggers(at, r.stepOf(at, request))
		}
	}()
}

func (r *run) fireTriggers(at tap, s step) {
	r.triggers = slices.DeleteFunc(r.triggers, func(t *trigger) bool {
		if t.Client != at.client || t.Step != s || t.Ran != at.ran {
			return false
		}
		t.seen[at.master]++
		fires := t.seen[at.master] > t.Skip
		if fires {
			close(t.fired)
		}
		return fires
	})
}

// stepOf tells apart the steps that have the same operation.
func (r *run) stepOf(at tap, request wireRequest) step {
	id := tappedValue{at, request.value}
	history, s := r.histories[id], request.op
	switch {
	case s == acquiring:
		history.firstLease = request.lease
	case s == extending && 0 < history.firstLease && history.firstLease < request.lease:
		s = placingHold
	case s == releasing && history.released:
		s = repeatingRelease
	case s == releasing:
		history.released = true
		if c, known := r.owners.Load(ownerOf(request.value)); known && c.(*call).grants[request.key] == nil {
			s = rollingBack
		}
	}
	r.histories[id] = history
	return s
}

// A wireRequest is one request in a command. transport/scripts/batch.lua describes the format.
type wireRequest struct {
	op         step
	key, value string
	lease      int // in milliseconds
}

func requestsIn(words []string) (requests []wireRequest) {
	command := strings.ToUpper(words[0])
	if command == "SUBSCRIBE" {
		return []wireRequest{{op: subscribing}}
	}
	if !strings.HasPrefix(command, "EVAL") {
		return nil
	}
	count, _ := strconv.Atoi(words[2])
	keys, args, commonLease := words[3:3+count], words[3+count:], ""
	if n := len(args); n%2 == 1 && n > 3 {
		args, commonLease = args[:n-3], args[n-3]
	}
	for i := 0; i+1 < min(len(args), len(keys)); i += 2 {
		op, fields, _ := strings.Cut(args[i+1], " ")
		if strings.ContainsFunc(op, unicode.IsDigit) { // a token alone
			op = string(acquiring)
		}
		_, ownLease, _ := strings.Cut(fields, "lease=")
		ownLease, _, _ = strings.Cut(ownLease, " ")
		lease, _ := strconv.Atoi(cmp.Or(ownLease, commonLease))
		requests = append(requests, wireRequest{step(op), keys[i], args[i], lease})
	}
	return requests
}
