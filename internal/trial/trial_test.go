package trial

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// engine is a kind of containers that can mount only one folder.
type engine struct {
	masters.Kind
	shares string
}

func (engine) RunsContainers() {}

func (e engine) Prepare(ctx context.Context, dir string, p masters.Persistence) (masters.StartFunc, error) {
	if !strings.HasPrefix(dir, e.shares) {
		return nil, masters.Unsupported("start a container: %w", errors.New("mounts denied"))
	}
	return e.Kind.Prepare(ctx, dir, p)
}

func TestKindFindsTheFolderThatAnEngineSharesAndLeavesNothing(t *testing.T) {
	home, temporary := t.TempDir(), t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("TMPDIR", temporary)
	for shares, want := range map[string]string{"/": "", temporary: "", home: home} {
		if choice, lack := Kind(testenv.Bounded(t), engine{embedded.Kind, shares}); lack != nil || choice.Parent != want {
			t.Errorf("sharing %s: the folder is %q: %v", shares, choice.Parent, lack)
		}
	}
	if _, lack := Kind(testenv.Bounded(t), engine{embedded.Kind, "nothing"}); lack == nil || lack.Cause != "Docker cannot start a master: mounts denied" {
		t.Errorf("sharing nothing: %v", lack)
	}
	for _, folder := range []string{home, temporary} {
		if left, err := os.ReadDir(folder); err != nil || len(left) > 0 {
			t.Errorf("%s has %v: %v", folder, left, err)
		}
	}
}

func TestRootCauseOmitsTheStepsAndKeepsTheEndOfALog(t *testing.T) {
	ended := errors.New("it has ended")
	for want, err := range map[string]error{
		"it has ended":    errors.Join(fmt.Errorf("start: %w", ended), errors.New("cannot clean up")),
		"wrong page size": fmt.Errorf("start: %w", fmt.Errorf("%w; its log ends:\nhello\nwrong page size", ended)),
	} {
		if got := rootCause(err); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
