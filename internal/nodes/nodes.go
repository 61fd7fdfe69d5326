//go:build unix

// Package nodes opens the masters that the variable NODES of make, or the flag --nodes, asks for.
package nodes

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/docker"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/live/masters/kinds"
	"github.com/quorumlock/quorumlock/internal/child"
	"github.com/quorumlock/quorumlock/internal/spelling"
	"github.com/quorumlock/quorumlock/internal/trial"
)

// Masters is the pool of masters for a run, and the folder in which they work.
type Masters struct {
	*masters.Pool
	Kind   masters.Kind
	Next   []masters.Kind // the next best kinds; none if the user has named the masters
	Advice string         // how to get real masters instead of these stand-ins, or ""

	dir string
}

// Open chooses masters for the value of a --nodes flag, and prints what they are. A person must agree before a run writes
// to masters that somebody else runs.
func Open(ctx context.Context, w io.Writer, want string, candidates []masters.Kind, yes bool, in io.Reader) (*Masters, error) {
	choice, err := chooseKind(ctx, want, candidates)
	if err != nil {
		return nil, err
	}
	kind, advice := choice.Kind, ""
	switch {
	case kind != embedded.Kind:
		fmt.Fprintf(w, "masters: %v\n", choice)
	case choice.Skipped == nil:
		fmt.Fprintf(w, "masters: %v\nWARNING: no real Redis, because you asked for miniredis.\n", choice)
	default:
		advice = choice.Skipped.Advice
		fmt.Fprintf(w, "masters: %s\nWARNING: no real Redis: %s\n%s\n", choice.About, choice.Skipped.Cause, advice)
	}
	err = child.RemoveAbandonedDirs()
	if kind == docker.Kind {
		err = errors.Join(err, docker.RemoveAbandoned(ctx))
	}
	if err != nil {
		fmt.Fprintf(w, "WARNING: cannot remove the leftovers of an earlier run: %v\n", err)
	}
	dir, err := child.TempDirIn(choice.Parent)
	if err != nil {
		return nil, err
	}
	m := &Masters{Pool: masters.NewPool(kind, dir), Kind: kind, Advice: advice, dir: dir}
	if IsAuto(want) {
		m.Next = candidates[slices.Index(candidates, kind)+1:]
	}
	if warning := m.Warning(); warning != "" && !yes {
		if err := agree(ctx, w, in, warning); err != nil {
			return nil, errors.Join(err, m.Close())
		}
	}
	return m, nil
}

// chooseKind returns the kind for the value of a --nodes flag. For auto it tries the candidates in order.
func chooseKind(ctx context.Context, want string, candidates []masters.Kind) (trial.Choice, error) {
	if IsAuto(want) {
		return trial.First(ctx, candidates)
	}
	kind, about, err := kinds.Choose(ctx, want)
	choice := trial.Choice{Kind: kind, About: about}
	if kind == docker.Kind {
		choice, _ = trial.Kind(ctx, kind) // only to find a folder that the engine shares; the run shows the whole error
	}
	return choice, err
}

// IsAuto reports whether the value of a --nodes flag leaves the choice to the harness.
func IsAuto(nodes string) bool { return nodes == "" || spelling.Fold(nodes) == "auto" }

// PreferProcesses returns the candidates of auto for the scenarios. They start and kill masters some
// hundred times, and a container takes twenty times as long to start as a process. So processes come
// first, unless the user has named an image.
func PreferProcesses() []masters.Kind {
	if os.Getenv("REDLOCK_REDIS_IMAGE") != "" {
		return kinds.All()
	}
	return []masters.Kind{masters.Process, docker.Kind, embedded.Kind}
}

// Close ends the masters, and removes their folder.
func (m *Masters) Close() error { return errors.Join(m.Pool.Close(), os.RemoveAll(m.dir)) }

// agree asks a person, and returns an error unless the answer is yes.
func agree(ctx context.Context, w io.Writer, in io.Reader, warning string) error {
	fmt.Fprintf(w, "%s\nContinue? [y/N] ", warning)
	answers := make(chan string, 1)
	go func() {
		answer, _ := bufio.NewReader(in).ReadString('\n') // no answer is no
		answers <- answer
	}()
	select {
	case answer := <-answers:
		switch strings.ToLower(strings.TrimSpace(answer)) {
		case "y", "yes":
			return nil
		}
		return errors.New("canceled; nothing was written (--yes skips the question)")
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
