package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
	"github.com/quorumlock/quorumlock/redlock"
)

// manyNames measures AcquireAll, and Extend and Release on its result.
func (b *testbed) manyNames(ctx context.Context) (table, error) {
	at, err := b.use(ctx, remote)
	if err != nil {
		return nil, err
	}
	client, err := b.client(at.masters, redlock.WithTTL(time.Minute))
	if err != nil {
		return nil, err
	}
	names := make([]string, 100)
	var locks *redlock.Locks
	took, err := medianTimes(b.Rounds,
		func() (err error) {
			for i := range names {
				names[i] = newName()
			}
			locks, err = client.AcquireAll(ctx, names)
			return err
		},
		func() error { return locks.Extend(ctx) },
		func() error { return locks.Release(ctx) })
	if err != nil {
		return nil, err
	}
	trip := remote.quorumMS()
	return table{{
		fmt.Sprintf("`AcquireAll` of %d free names / `Extend` / `Release`, masters %v", len(names), remote),
		fmt.Sprintf("%.1f / %.1f / %.1f round trips", took[0]/trip, took[1]/trip, took[2]/trip),
	}}, nil
}

// commandStart measures how long "redlock run" takes to start its command.
func (b *testbed) commandStart(ctx context.Context) (table, error) {
	const name = "`redlock run` until the command starts"
	if b.Redlock == "" {
		return table{{name, "not measured without --redlock"}}, nil
	}
	near, nearErr := b.medianStart(ctx, undelayed)
	far, farErr := b.medianStart(ctx, regions)
	if err := errors.Join(nearErr, farErr); err != nil {
		return nil, err
	}
	silent := b.durable[len(b.durable)-1] // pausing this master leaves quorum latency unchanged
	if _, err := silent.Pause(ctx); err != nil {
		return nil, err
	}
	withSilent, err := b.medianStart(ctx, regions)
	return table{
		{name + ", without delay", fmt.Sprintf("%.0f ms", near)},
		{fmt.Sprintf("… with masters %v", regions), fmt.Sprintf("%.0f ms", far)},
		{"… and with the farthest master silent", fmt.Sprintf("%.0f ms", withSilent)},
	}, errors.Join(err, silent.Resume(ctx))
}

// medianStart returns the median time until echo, started by "redlock run", prints its output.
func (b *testbed) medianStart(ctx context.Context, n network) (ms float64, err error) {
	at, err := b.use(ctx, n)
	if err != nil {
		return 0, err
	}
	urls := "redis://" + strings.Join(at.masters, ",redis://")
	var times []float64
	for range b.Rounds {
		var printed writeTime
		var stderr strings.Builder
		cmd := exec.CommandContext(ctx, b.Redlock, "run", "--masters", urls, "--key", newName(), "--", "echo")
		// Drop the user's environment variables, which are meant for other masters.
		cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
		cmd.Stdout, cmd.Stderr = &printed, &stderr
		start := time.Now()
		if err := cmd.Run(); err != nil {
			return 0, fmt.Errorf("redlock run: %w: %s", err, &stderr)
		}
		times = append(times, milliseconds(printed.Sub(start)))
	}
	return median(times), nil
}

// writeTime is an io.Writer that records only the time of the last write.
type writeTime struct{ time.Time }

func (w *writeTime) Write(p []byte) (int, error) {
	w.Time = time.Now()
	return len(p), nil
}

// slotExtension measures whether an extension's network traffic grows with the number of holders.
func (b *testbed) slotExtension(ctx context.Context) (table, error) {
	const slots = 250
	alone, aloneErr := b.extensionBytes(ctx, 1, redlock.WithExclusive())
	among, err := b.extensionBytes(ctx, slots, redlock.WithSlots(slots))
	return table{{
		fmt.Sprintf("`Extend` of an ordinary lock / of one of %d held slots, to and from a master", slots),
		fmt.Sprintf("%d / %d bytes", alone, among),
	}}, errors.Join(aloneErr, err)
}

// extensionBytes returns the median number of bytes exchanged with a master to extend a lock that
// has the given number of holders.
func (b *testbed) extensionBytes(ctx context.Context, holders int, kind redlock.Option) (int64, error) {
	counter, err := proxy.New(b.volatile[0].Addr())
	if err != nil {
		return 0, err
	}
	b.add(counter.Close)
	client, err := b.client([]string{counter.Addr()}, kind, redlock.WithTTL(time.Minute))
	if err != nil {
		return 0, err
	}
	name := newName()
	var lock *redlock.Lock
	for range holders {
		if lock, err = client.TryAcquire(ctx, name); err != nil {
			return 0, err
		}
	}
	traffic := func() int64 {
		s := counter.Stats()
		return s.Requests.Received() + s.Replies.Received()
	}
	var sizes []float64
	for range 5 { // the first extension may also send a script
		before := traffic()
		if err := lock.Extend(ctx); err != nil {
			return 0, err
		}
		sizes = append(sizes, float64(traffic()-before))
	}
	return int64(median(sizes)), nil
}
