package change

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

const (
	fleetSize = 3
	fleetTTL  = 2 * time.Second
	minHold   = 2 * time.Second
)

// A fleet is a service whose processes acquire all kinds of locks while they are replaced one by
// one. It records each grant that violates mutual exclusion or token order.
type fleet struct {
	connect func(Setup) *redlock.Client
	work    time.Duration     // how long a process holds a lock
	stops   [fleetSize]func() // stops each running process
	deploys int

	mu         sync.Mutex
	last       map[string][]grant // by key: the last grant, and those that were valid at its time
	grants     map[string]int     // by name
	violations []string
}

// A grant is a lock that one of the processes has acquired.
type grant struct {
	*redlock.Lock
	reads     bool      // whether it is a read lock
	keptUntil time.Time // the end of its minimum hold, if any
}

// deploy replaces each process with one that uses s.
//
// The last process of deployment n and the first one of deployment n+2 also acquire the lock
// "idle n". It is unused in between, so no client carries its counter over to the new masters.
func (f *fleet) deploy(s Setup) {
	f.deploys++
	for i, stop := range f.stops {
		client := f.connect(s)
		if i == 0 {
			f.hold(context.Background(), client, fmt.Sprint("idle ", f.deploys-2), 0, false)
		}
		f.stops[i] = f.start(client, i, f.deploys)
		time.Sleep(10 * f.work)
		if stop != nil {
			stop()
		}
	}
}

// start starts a process that keeps acquiring one lock of each kind.
func (f *fleet) start(client *redlock.Client, number, deploy int) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var callers sync.WaitGroup
	repeat := func(call func()) {
		callers.Go(func() {
			for ctx.Err() == nil {
				call()
				time.Sleep(f.work)
			}
		})
	}

	random := rand.New(rand.NewPCG(uint64(number), uint64(deploy)))
	repeat(func() { f.hold(ctx, client, "plain", f.work, false) })
	repeat(func() { f.hold(ctx, client, "slots", f.work, false, redlock.WithSlots(2)) })
	repeat(func() { f.hold(ctx, client, "shared", f.work, random.IntN(3) > 0) })
	repeat(func() { f.hold(ctx, client, "cron", 0, false, redlock.WithMinHold(minHold)) })
	repeat(func() { f.hold(ctx, client, "leader", time.Hour, false, redlock.WithAutoExtend(redlock.NoLimit)) })

	return func() {
		cancel()
		callers.Wait()
		if number == fleetSize-1 {
			f.hold(context.Background(), client, fmt.Sprint("idle ", deploy), 0, false)
		}
		client.Close()
	}
}

// stop stops all processes.
func (f *fleet) stop() {
	for _, stop := range f.stops {
		stop()
	}
}

// hold acquires a lock, records the grant, and releases the lock after the duration work.
func (f *fleet) hold(
	ctx context.Context, client *redlock.Client, name string, work time.Duration, reads bool, opts ...redlock.Option,
) {
	if reads {
		opts = append(opts, redlock.WithShared())
	}
	client.Do(ctx, name, func(ctx context.Context, l *redlock.Lock) error {
		g := grant{Lock: l, reads: reads}
		if name == "cron" {
			g.keptUntil = time.Now().Add(min(l.Remaining(), minHold))
		}
		f.observe(g)
		select {
		case <-time.After(work):
		case <-ctx.Done():
		}
		return nil
	}, append(opts, redlock.WithTTL(fleetTTL), redlock.WithMaxWait(time.Minute))...)
}

// observe checks a grant against the earlier grants of the same key.
func (f *fleet) observe(g grant) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if g.Err() != nil {
		return // a later grant may have been observed already
	}
	if f.last == nil {
		f.last, f.grants = map[string][]grant{}, map[string]int{}
	}
	f.grants[g.Name()]++

	key := transport.SlotKey(g.Name(), g.Slot())
	for _, last := range f.last[key] {
		switch {
		case g.reads && last.reads && g.Token() == last.Token(): // readers share the lock
		case last.Err() == nil || time.Now().Before(last.keptUntil):
			f.violations = append(f.violations, "two holders of "+key)
		case g.Token() <= last.Token():
			f.violations = append(f.violations, "a token out of order for "+key)
		}
	}
	f.last[key] = append(slices.DeleteFunc(f.last[key], func(last grant) bool { return last.Err() != nil }), g)
}

// starved returns the locks that were granted less than once in two deployments.
func (f *fleet) starved() []string {
	names := []string{"plain", "slots", "shared", "cron", "leader"}
	return slices.DeleteFunc(names, func(name string) bool { return f.grants[name] >= f.deploys/2 })
}
