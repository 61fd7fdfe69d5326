package probe

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// An engine is a fake container engine that can mount only what is below the folder that it shares.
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

// A container engine in a virtual machine can mount only the folders that the host shares with it.
// Kind must find such a folder for the masters' files, and prefer TMPDIR to HOME.
func TestKindFindsTheFolderThatAnEngineSharesAndLeavesNothing(t *testing.T) {
	home, temporary := t.TempDir(), t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("TMPDIR", temporary)

	tests := map[string]struct{ shares, wantParent string }{
		"everything is shared":  {shares: "/", wantParent: ""}, // "" stands for TMPDIR
		"only TMPDIR is shared": {shares: temporary, wantParent: ""},
		"only HOME is shared":   {shares: home, wantParent: home},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			choice, problem := Kind(testenv.Bounded(t), engine{Kind: embedded.Kind, shares: test.shares})

			assert.Nil(t, problem)
			assert.Equal(t, test.wantParent, choice.Parent)
		})
	}

	// If no folder works, Kind reports the engine's error.
	_, problem := Kind(testenv.Bounded(t), engine{Kind: embedded.Kind, shares: "nothing"})
	require.NotNil(t, problem, "nothing is shared")
	assert.Equal(t, "Docker cannot start a master: mounts denied", problem.Cause)

	// None of these calls leaves a file behind.
	for _, folder := range []string{home, temporary} {
		left, err := os.ReadDir(folder)
		assert.NoError(t, err)
		assert.Empty(t, left, "files left in %s", folder)
	}
}

func TestRootCauseOmitsTheStepsAndKeepsTheEndOfALog(t *testing.T) {
	ended := errors.New("it has ended")
	joined := errors.Join(fmt.Errorf("start: %w", ended), errors.New("cannot clean up"))
	withLog := fmt.Errorf("start: %w", fmt.Errorf("%w; its log ends:\nhello\nwrong page size", ended))

	assert.Equal(t, "it has ended", rootCause(joined))
	assert.Equal(t, "wrong page size", rootCause(withLog))
}
