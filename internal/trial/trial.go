// Package trial finds out what masters can do on this machine, by doing it once. A program that is
// installed, or an engine that replies, may still be unable to run a server.
package trial

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/sentinel"
	"github.com/quorumlock/quorumlock/internal/child"
)

// timeout bounds the trial of one master, which takes a tenth of a second as a process, and a few
// seconds as a container.
const timeout = 30 * time.Second

var errTimeout = fmt.Errorf("no reply within %v", timeout)

// A Choice is a kind of masters, and what its trial has found.
type Choice struct {
	Kind    masters.Kind
	About   string // what the masters run on
	Parent  string // the folder in which their temporary folder must be; "" for the usual one
	Skipped *Lack  // why no earlier kind works; nil if this kind is the first
}

// String returns what the masters run on, and why the earlier kinds do not work.
func (c Choice) String() string {
	if c.Skipped == nil {
		return c.About
	}
	return c.About + ". Reason: " + c.Skipped.Cause
}

// First returns the first of the kinds that passes [Kind].
func First(ctx context.Context, kinds []masters.Kind) (Choice, error) {
	var skipped *Lack
	for _, kind := range kinds {
		choice, lack := Kind(ctx, kind)
		switch {
		case ctx.Err() != nil:
			return Choice{}, context.Cause(ctx)
		case lack == nil:
			choice.Skipped = skipped
			return choice, nil
		case skipped == nil:
			skipped = lack
		default:
			skipped.Cause += "; " + lack.Cause
			if lack.isCure && !skipped.isCure {
				skipped.Advice, skipped.isCure = lack.Advice, true
			}
		}
	}
	return Choice{}, masters.Unsupported("%w", skipped)
}

// Kind starts a master of a kind, and does with it what most scenarios do. Even if that fails, the
// choice has the best folder.
func Kind(ctx context.Context, kind masters.Kind) (Choice, *Lack) {
	const whole = "NODES=process" // the advice names it only if the machine has a server
	about, err := kind.Available(ctx)
	choice := Choice{Kind: kind, About: about}
	if err != nil {
		return choice, lackOf(withoutCauses(err), err, whole)
	}
	failed, err := tryIn(ctx, kind, "")
	if _, inContainers := kind.(masters.Containers); inContainers {
		about = "Docker"
		// Colima, Docker Desktop for Linux and Docker's snap mount only the home folder, and the snap nothing hidden in it.
		if home, _ := os.UserHomeDir(); home != "" && errors.Is(err, masters.ErrUnsupported) {
			if reached, homeErr := tryIn(ctx, kind, home); reached != starting {
				choice.Parent, failed, err = home, reached, homeErr
			}
		}
	}
	if err != nil {
		return choice, lackOf(fmt.Sprintf("%s cannot %s a master: %s", about, failed, rootCause(err)), err, whole)
	}
	return choice, nil
}

// A step is what a trial does to a master, as a verb.
type step string

const starting step = "start"

// tryIn starts a master that writes to a folder in parent, runs a script on it, and then pauses and
// restarts it. It returns the step that has failed.
func tryIn(ctx context.Context, kind masters.Kind, parent string) (_ step, err error) {
	dir, err := child.TempDirIn(parent)
	if err != nil {
		return starting, err
	}
	pool := masters.NewPool(kind, dir)
	defer func() { err = errors.Join(err, pool.Close(), os.RemoveAll(dir)) }()
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, errTimeout)
	defer cancel()
	all, err := pool.Take(ctx, 1, masters.AOFAlways)
	if err != nil {
		return starting, err
	}
	m := all[0]
	if err := m.Client().Eval(ctx, `return redis.call("SET", KEYS[1], 1)`, []string{pool.Lock()}).Err(); err != nil {
		return "run a script on", err
	}
	if _, err := m.Pause(ctx); err != nil {
		return "pause", err
	}
	for _, do := range []func(context.Context) error{m.Resume, m.Kill, m.Restart} {
		if err := do(ctx); err != nil {
			return "restart", err
		}
	}
	return "remove", nil
}

const clockScenario = "clock-jump"

// Clock steps the clock of one of the pool's masters.
func Clock(ctx context.Context, pool *masters.Pool) *Lack {
	return lackIn(pool, clockScenario, "a master's clock does not move", onMaster(ctx, pool, func(m *masters.Master) error {
		_, err := m.StepClock(ctx, time.Hour)
		return err
	}))
}

// Replica gives one of the pool's masters a replica.
func Replica(ctx context.Context, pool *masters.Pool) *Lack {
	return lackIn(pool, "failover", "a replica does not start", onMaster(ctx, pool, func(m *masters.Master) error {
		_, err := m.StartReplica(ctx)
		return err
	}))
}

// onMaster calls try with a master of the pool, which undoes whatever try has done to the master.
// It sets no timeout, because the master may have to wait for the starts of other containers.
func onMaster(ctx context.Context, pool *masters.Pool, try func(*masters.Master) error) error {
	all, err := pool.Take(ctx, 1, masters.NoPersistence)
	if err != nil {
		return err
	}
	return errors.Join(try(all[0]), pool.Return(all))
}

// Sentinel starts a master of the pool's kind with its replicas and Sentinels.
func Sentinel(ctx context.Context, pool *masters.Pool) *Lack {
	group, err := sentinel.Start(ctx, pool, chaos.Sentinel{})
	if err == nil {
		err = group.Close()
	}
	return lackIn(pool, "sentinel-failover", "a Sentinel group does not start", err)
}

// withoutCauses returns the text of an error without its causes. A network error would look like a
// failure of a run that goes on.
func withoutCauses(err error) string {
	text := err.Error()
	for cause := errors.Unwrap(err); cause != nil; cause = errors.Unwrap(cause) {
		text = strings.TrimSuffix(text, ": "+cause.Error())
	}
	return text
}
