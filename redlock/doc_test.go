package redlock_test

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// If any struct in the package embeds error, go doc takes error for one of the package's types. A
// function that returns a *Client and an error then seems to construct two types, and is listed
// under neither.
func TestGoDocListsTheConstructorsOfClient(t *testing.T) {
	testenv.DependsOnPackages(t, ".", ".")
	out, err := exec.Command("go", "doc", ".", "Client").CombinedOutput()
	require.NoError(t, err, "%s", out)

	for _, constructor := range []string{"Connect", "New"} {
		assert.Regexp(t, `(?m)^func `+constructor+`\(`, string(out))
	}
}
