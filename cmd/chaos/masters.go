//go:build unix

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/docker"
	"github.com/quorumlock/quorumlock/chaos/live/masters/kinds"
	"github.com/quorumlock/quorumlock/internal/child"
	"github.com/quorumlock/quorumlock/internal/spelling"
)

// chosenMasters is the pool of masters for a run, and the folder in which they work.
type chosenMasters struct {
	*masters.Pool
	kind masters.Kind
	dir  string
}

// openMasters chooses masters for the value of a --nodes flag, and prints what they are. A person must agree before a run writes
// to masters that somebody else runs. It starts no master.
func openMasters(ctx context.Context, w io.Writer, want string, yes bool, in io.Reader) (*chosenMasters, error) {
	kind, reason, err := kinds.Choose(ctx, want)
	if err != nil {
		return nil, err
	}
	fmt.Fprintf(w, "masters: %s\n", reason)
	err = child.RemoveAbandonedDirs()
	if kind == docker.Kind {
		err = errors.Join(err, docker.RemoveAbandoned(ctx))
	}
	if err != nil {
		fmt.Fprintf(w, "WARNING: cannot remove the leftovers of an earlier run: %v\n", err)
	}
	dir, err := child.TempDir()
	if err != nil {
		return nil, err
	}
	m := &chosenMasters{masters.NewPool(kind, dir), kind, dir}
	if warning := m.Warning(); warning != "" && !yes {
		if err := agree(ctx, w, in, warning); err != nil {
			return nil, errors.Join(err, m.close())
		}
	}
	return m, nil
}

// preferProcesses returns the value of --nodes for the scenarios. They start and kill masters some hundred times, and a container takes
// twenty times as long to start as a process. So auto means process if this machine has the program, unless the user has named an image.
func preferProcesses(ctx context.Context, want string) string {
	if isAuto := want == "" || spelling.Fold(want) == "auto"; !isAuto || os.Getenv("REDLOCK_REDIS_IMAGE") != "" {
		return want
	}
	if _, err := masters.Process.Available(ctx); err != nil {
		return want
	}
	return masters.Process.String()
}

func (m *chosenMasters) close() error { return errors.Join(m.Pool.Close(), os.RemoveAll(m.dir)) }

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
