// Package probe determines what masters can do on this machine by trying each operation once. An
// installed binary or a responsive container engine may still be unable to run a server.
package probe

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/servers/child"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/sentinel"
)

// timeout limits the probe of one master, which normally takes a tenth of a second for a process
// and a few seconds for a container.
const timeout = 30 * time.Second

var errTimeout = fmt.Errorf("no reply within %v", timeout)

// A Choice is a kind of master together with the results of its probe.
type Choice struct {
	Kind    masters.Kind
	About   string // description of what the masters run on
	Parent  string // where to create their temporary folder; "" for the default location
	Skipped *Lack  // why the preferred kinds failed; nil if this kind was tried first
}

// String describes what the masters run on and why any preferred kinds were skipped.
func (c Choice) String() string {
	if c.Skipped == nil {
		return c.About
	}
	return c.About + ". Reason: " + c.Skipped.Cause
}

// First tries each kind in order with [Kind] and returns the first one that works.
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
			if lack.fixesCause && !skipped.fixesCause {
				skipped.Advice, skipped.fixesCause = lack.Advice, true
			}
		}
	}
	return Choice{}, masters.Unsupported("%w", skipped)
}

// Kind starts a master of the given kind and exercises the operations that most scenarios need.
// Even on failure, the returned Choice holds the best parent folder found.
func Kind(ctx context.Context, kind masters.Kind) (Choice, *Lack) {
	const goal = "To use real Redis"
	const rerunSetting = "NODES=process" // suggested only if a server is installed
	about, err := kind.Available(ctx)
	choice := Choice{Kind: kind, About: about}
	if err != nil {
		return choice, lackOf(goal, withoutCauses(err), err, rerunSetting)
	}
	failed, err := tryIn(ctx, kind, "")
	if _, inContainers := kind.(masters.Containers); inContainers {
		about = "Docker"
		// Colima, Docker Desktop for Linux and the Docker snap can mount only the home folder. The
		// snap also excludes hidden files within it.
		if home, _ := os.UserHomeDir(); home != "" && errors.Is(err, masters.ErrUnsupported) {
			if reached, homeErr := tryIn(ctx, kind, home); reached != starting {
				choice.Parent, failed, err = home, reached, homeErr
			}
		}
	}
	if err != nil {
		problem := fmt.Sprintf("%s cannot %s a master: %s", about, failed, rootCause(err))
		return choice, lackOf(goal, problem, err, rerunSetting)
	}
	return choice, nil
}

// A step is a stage of a probe, phrased as a verb to fit "cannot ... a master".
type step string

const starting step = "start"

// tryIn starts a master with its data folder under parent, runs a script on it, and then pauses and
// restarts it. On error, it also returns the step that failed.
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
	return "remove", nil // the deferred cleanup may still fail
}

const clockScenario = "clock-jump"

// Clock checks that the clock of a master in pool can be stepped. It returns nil on success.
func Clock(ctx context.Context, pool *masters.Pool) *Lack {
	err := onMaster(ctx, pool, func(m *masters.Master) error {
		_, err := m.StepClock(ctx, time.Hour)
		return err
	})
	return lackIn(pool, clockScenario, "a master's clock could not be changed", err)
}

// Replica checks that a master in pool can be given a replica. It returns nil on success.
func Replica(ctx context.Context, pool *masters.Pool) *Lack {
	err := onMaster(ctx, pool, func(m *masters.Master) error {
		_, err := m.StartReplica(ctx)
		return err
	})
	return lackIn(pool, "failover", "a replica failed to start", err)
}

// onMaster calls try with a master borrowed from pool, which undoes any changes afterward. It sets
// no timeout, because the master may have to wait for other containers to start.
func onMaster(ctx context.Context, pool *masters.Pool, try func(*masters.Master) error) error {
	all, err := pool.Take(ctx, 1, masters.NoPersistence)
	if err != nil {
		return err
	}
	return errors.Join(try(all[0]), pool.Return(all))
}

// Sentinel checks that a master of the pool's kind can be started with replicas and Sentinels. It
// returns nil on success.
func Sentinel(ctx context.Context, pool *masters.Pool) *Lack {
	group, err := sentinel.Start(ctx, pool, chaos.Sentinel{})
	if err == nil {
		err = group.Close()
	}
	return lackIn(pool, "sentinel-failover", "a Sentinel group failed to start", err)
}

// withoutCauses returns err's message with the wrapped errors trimmed off. Printing a network error
// would suggest that the run had failed when it is in fact continuing.
func withoutCauses(err error) string {
	text := err.Error()
	for cause := errors.Unwrap(err); cause != nil; cause = errors.Unwrap(cause) {
		text = strings.TrimSuffix(text, ": "+cause.Error())
	}
	return text
}
