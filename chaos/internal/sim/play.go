package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
	"github.com/quorumlock/quorumlock/chaos/internal/workload"
)

// Play runs a scenario in virtual time with the given scheme and guard. If each is non-nil, it is
// called for every event. If a step fails, Play returns its error and the run is inconclusive. The
// same arguments always produce the same history.
func Play(scenario chaos.Scenario, scheme chaos.Scheme, guard chaos.Guard, each func(chaos.Event)) (chaos.History, check.Verdict, error) {
	var r Runner
	defer r.Close()
	return r.play(scenario, scheme, guard, each)
}

func (r *Runner) play(scenario chaos.Scenario, scheme chaos.Scheme, guard chaos.Guard, each func(chaos.Event)) (chaos.History, check.Verdict, error) {
	b := r.newBackend(scenario, scheme, guard)
	return b.play(b, each)
}

func (r *Runner) newBackend(scenario chaos.Scenario, scheme chaos.Scheme, guard chaos.Guard) *backend {
	b := &backend{scenario: scenario, paused: map[*master]time.Duration{}}
	plan := Plan{Guard: guard, Workload: scenario.Load(), Sentinel: scenario.Sentinel, Bare: scenario.BareTokens}
	b.world = r.world(scheme, plan, nil)
	for _, m := range b.world.masters {
		m.keepJournal()
	}
	return b
}

// play runs the scenario against steps, which is either b or a wrapper around it.
func (b *backend) play(steps chaos.Backend, each func(chaos.Event)) (chaos.History, check.Verdict, error) {
	scenario, scheme, guard := b.scenario, b.world.scheme, b.world.plan.Guard
	record := chaos.NewRecorder(b.Now, each)
	store := chaos.NewMemory(guard, scenario.Load().Initial(scenario.Items))
	b.world.registers = []*chaos.Register{chaos.NewRegister(store, record.Record)}
	script := chaos.NewScript(steps, record, scenario, scheme, guard)

	ended := false
	b.world.kernel.spawn(&b.observer, 0, func() {
		scenario.Play(script)
		ended = true
	})
	complete := b.world.kernel.run(maxScenarioTime, func() bool { return ended })
	h, err := record.History(), script.Err()
	if err == nil && !complete {
		err = fmt.Errorf("the scenario took longer than %v", maxScenarioTime)
	}
	unfinished := slices.ContainsFunc(b.clients, (*scriptClient).mayStillWrite)
	return h, check.Judge(h, check.Criteria{
		Guard:           guard,
		Reached:         err == nil,
		Unfinished:      unfinished,
		TokensMayRepeat: scenario.MayRepeatTokens(scheme, guard),
	}), err
}

// Limits on a scenario, in virtual time.
const (
	maxStepTime     = time.Hour
	maxScenarioTime = 24 * time.Hour
)

// A backend implements [chaos.Backend] on top of a World. The scenario itself runs as a process on
// the observer host and waits for the clients.
type backend struct {
	world    *World
	scenario chaos.Scenario
	observer host
	waiting  *process // the blocked observer, which notify wakes
	waitID   int
	paused   map[*master]time.Duration // when each master's replication was paused
	clients  []*scriptClient
}

// errNoEffect indicates that a fault changed nothing.
var errNoEffect = errors.New("the fault had no effect")

// await blocks the observer until condition holds, and returns false if the timeout expires first.
// Any code that may change the condition must call notify.
func (b *backend) await(timeout time.Duration, condition func() bool) bool {
	k := b.world.kernel
	for end := k.now + timeout; !condition(); {
		if k.now >= end {
			return false
		}
		b.waiting, b.waitID = k.running, k.running.waitID
		k.wakeAfter(end-k.now, b.waiting, b.waitID)
		k.park(context.Background())
	}
	return true
}

// notify makes a pending await recheck its condition.
func (b *backend) notify() {
	if b.waiting != nil {
		b.world.kernel.wakeSoon(b.waiting, b.waitID)
		b.waiting = nil
	}
}

func (b *backend) Now() time.Duration { return b.world.kernel.now }

func (b *backend) Wait(d time.Duration) error {
	b.await(d, func() bool { return false })
	return nil
}

func (b *backend) Master(name string) (chaos.BackendMaster, error) {
	for _, m := range b.world.masters[:b.world.scheme.Masters] {
		if m.name == name {
			return scriptMaster{m, b}, nil
		}
	}
	return nil, fmt.Errorf("there is no master %q", name)
}

func (b *backend) Leader() (name string, err error) { return b.world.masters[0].name, nil }

func (b *backend) Client(number int) (chaos.BackendClient, error) {
	c := &scriptClient{client: b.world.newHost(number), backend: b}
	b.clients = append(b.clients, c)
	b.world.clients = append(b.world.clients, c.client)
	c.Host = scriptHost{c.firstCaller(), c}
	redis := &workload.Breakpoints{RawRedis: rawRedis{c.client}, Masters: b.world.scheme.Masters, Pass: c.pass}
	return c, c.open(chaos.Env{Masters: c.masters(), Redis: redis, TTL: b.scenario.TTL, At: c.pass})
}
