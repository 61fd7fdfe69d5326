// Package trial finds out what masters can do on this machine, by doing it once. A program that is
// installed, or an engine that replies, may still be unable to run a server.
//
// Each error is one line for a person, which says what failed and how to mend that.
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

// First returns the first of the kinds that passes [Kind]. The reason is one line for a person: what
// the masters run on, and why the earlier kinds do not work.
func First(ctx context.Context, kinds []masters.Kind) (_ masters.Kind, reason string, err error) {
	var failures []string
	for _, kind := range kinds {
		about, err := Kind(ctx, kind)
		switch {
		case ctx.Err() != nil:
			return nil, "", context.Cause(ctx)
		case err != nil:
			failures = append(failures, err.Error())
		case len(failures) > 0:
			return kind, about + ". Reason: " + strings.Join(failures, "; "), nil
		default:
			return kind, about, nil
		}
	}
	return nil, "", masters.Unsupported("%s", strings.Join(failures, "; "))
}

// Kind starts a master of a kind, and does with it what most scenarios do. It returns what the
// masters run on.
func Kind(ctx context.Context, kind masters.Kind) (about string, err error) {
	if about, err = kind.Available(ctx); err != nil {
		return "", errors.New(withoutCauses(err))
	}
	dir, err := child.TempDir()
	if err != nil {
		return "", err
	}
	pool := masters.NewPool(kind, dir)
	if err := errors.Join(basicFaults(ctx, pool), pool.Close(), os.RemoveAll(dir)); err != nil {
		return "", fmt.Errorf("%s does not work (%s): %s", about, Line(err), cureOf(kind))
	}
	return about, nil
}

// basicFaults runs a script on a master that writes to its disk, and then pauses and restarts it.
func basicFaults(ctx context.Context, pool *masters.Pool) error {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, errTimeout)
	defer cancel()
	all, err := pool.Take(ctx, 1, masters.AOFAlways)
	if err != nil {
		return err
	}
	m := all[0]
	if err := m.Client().Eval(ctx, `return redis.call("SET", KEYS[1], 1)`, []string{pool.Lock()}).Err(); err != nil {
		return fmt.Errorf("run a script: %w", err)
	}
	if _, err := m.Pause(ctx); err != nil {
		return err
	}
	for _, step := range []func(context.Context) error{m.Resume, m.Kill, m.Restart} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Clock steps the clock of one of the pool's masters. The error wraps masters.ErrUnsupported if this
// machine cannot build the library that changes the clock of a real server.
func Clock(ctx context.Context, pool *masters.Pool) error {
	err := onMaster(ctx, pool, func(ctx context.Context, m *masters.Master) error {
		_, err := m.StepClock(ctx, time.Hour)
		return err
	})
	switch {
	case err == nil:
		return nil
	case errors.Is(err, masters.ErrUnsupported):
		return masters.Unsupported("%s: use Linux with a working C compiler, such as gcc", Line(err))
	}
	return fmt.Errorf("the clock of a master does not move (%s): use a dynamically linked server "+
		"that gets LD_PRELOAD, and a TMPDIR that is not mounted noexec", Line(err))
}

// Replica gives one of the pool's masters a replica.
func Replica(ctx context.Context, pool *masters.Pool) error {
	err := onMaster(ctx, pool, func(ctx context.Context, m *masters.Master) error {
		_, err := m.StartReplica(ctx)
		return err
	})
	if err != nil {
		return fmt.Errorf("a replica does not start (%s): %s", Line(err), cureOf(masters.Process))
	}
	return nil
}

// onMaster calls try with a master of the pool, which undoes whatever try has done to the master.
func onMaster(ctx context.Context, pool *masters.Pool, try func(context.Context, *masters.Master) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, errTimeout)
	defer cancel()
	all, err := pool.Take(ctx, 1, masters.NoPersistence)
	if err != nil {
		return err
	}
	return errors.Join(try(ctx, all[0]), pool.Return(all))
}

// Sentinel starts a master of the pool's kind with its replicas and Sentinels.
func Sentinel(ctx context.Context, pool *masters.Pool) error {
	group, err := sentinel.Start(ctx, pool, chaos.Sentinel{})
	if err == nil {
		err = group.Close()
	}
	if err != nil {
		return fmt.Errorf("a Sentinel group does not start (%s): %s", Line(err), cureOf(masters.Process))
	}
	return nil
}

func cureOf(kind masters.Kind) string {
	if kind == masters.Process {
		return "install Redis or Valkey from your system's packages, or name a working server in REDLOCK_REDIS_SERVER"
	}
	return fmt.Sprintf("install Redis or Valkey, or see the whole error with NODES=%v", kind)
}

// Line returns an error as one line. Of an error that quotes a log it keeps the first line, which
// says what failed, and the last line, which usually says why.
func Line(err error) string {
	lines := strings.Split(strings.TrimSpace(masters.Reason(err)), "\n")
	if len(lines) > 2 {
		lines = []string{lines[0], "...", lines[len(lines)-1]}
	}
	return strings.Join(strings.Fields(strings.Join(lines, " ")), " ")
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
