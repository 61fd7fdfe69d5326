//go:build unix

// Package nodes opens the masters selected by the --nodes flag or the NODES make variable.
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

	"github.com/quorumlock/quorumlock/chaos/internal/kinds"
	"github.com/quorumlock/quorumlock/internal/servers/child"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/docker"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/servers/masters/probe"
	"github.com/quorumlock/quorumlock/internal/spelling"
)

// Masters is the pool of masters for a run, together with their working folder.
type Masters struct {
	*masters.Pool
	Kind   masters.Kind
	Next   []masters.Kind // fallback kinds, best first; empty if the user chose the masters
	Advice string         // how to get real masters instead of miniredis, or ""

	dir string
}

// Open selects masters according to want, the value of a --nodes flag, and describes them on w.
// Unless yes is set, it asks the user for confirmation before a run may write to externally managed
// masters.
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
		if err := confirm(ctx, w, in, warning); err != nil {
			return nil, errors.Join(err, m.Close())
		}
	}
	return m, nil
}

// chooseKind returns the kind of master selected by a --nodes value. For "auto", it tries the
// candidates in order.
func chooseKind(ctx context.Context, want string, candidates []masters.Kind) (probe.Choice, error) {
	if IsAuto(want) {
		return probe.First(ctx, candidates)
	}
	kind, about, err := kinds.Choose(ctx, want)
	choice := probe.Choice{Kind: kind, About: about}
	if kind == docker.Kind {
		// The probe is only needed to find a folder that Docker can mount. If it fails, the run
		// itself will report the full error.
		choice, _ = probe.Kind(ctx, kind)
	}
	return choice, err
}

// IsAuto reports whether the value of a --nodes flag leaves the choice to the harness.
func IsAuto(nodes string) bool { return nodes == "" || spelling.Fold(nodes) == "auto" }

// PreferProcesses returns the kinds that "auto" tries when running scenarios. Scenarios start and
// kill masters hundreds of times, and a container takes twenty times as long to start as a process,
// so processes come first unless the user specified an image.
func PreferProcesses() []masters.Kind {
	if os.Getenv("REDLOCK_REDIS_IMAGE") != "" {
		return kinds.All()
	}
	return []masters.Kind{masters.Process, docker.Kind, embedded.Kind}
}

// Close shuts down the masters and removes their folder.
func (m *Masters) Close() error { return errors.Join(m.Pool.Close(), os.RemoveAll(m.dir)) }

// confirm prints warning, prompts the user, and returns an error unless the answer is yes.
func confirm(ctx context.Context, w io.Writer, in io.Reader, warning string) error {
	fmt.Fprintf(w, "%s\nContinue? [y/N] ", warning)
	answers := make(chan string, 1)
	go func() {
		answer, _ := bufio.NewReader(in).ReadString('\n') // no answer counts as "no"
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
