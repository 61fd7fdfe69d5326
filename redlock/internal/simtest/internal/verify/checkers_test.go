package verify_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/verify"
)

// Each documented guarantee must begin with the sentence of its own checker, and no checker may be left
// over. A guarantee therefore cannot be added or removed without its checker.
func TestEachGuaranteeHasAChecker(t *testing.T) {
	guarantees := slices.Concat(
		listItems(t, "../../../../doc.go", "// # What is guaranteed\n", "// # What is not guaranteed\n"),
		listItems(t, "../../../../../docs/design/guarantees.md", "## Progress\n", "## Proofs\n"),
	)

	unused := verify.Checkers()
	for _, guarantee := range guarantees {
		i := slices.IndexFunc(unused, func(c *verify.Checker) bool { return strings.HasPrefix(guarantee, c.Sentence) })
		if assert.NotEqual(t, -1, i, "no call of newChecker has the first words of this guarantee: %s", guarantee) {
			unused = slices.Delete(unused, i, i+1)
		}
	}

	for _, c := range unused {
		assert.Fail(t, "a checker has no guarantee in doc.go or guarantees.md", "missing: %s", c.Sentence)
	}
}

// listItems returns the first line of each list item between two headings of a file, without the
// marks for links and code.
func listItems(t *testing.T, file, heading, nextHeading string) (items []string) {
	t.Helper()
	text, err := os.ReadFile(file)
	require.NoError(t, err)

	_, section, _ := strings.Cut(string(text), heading)
	section, _, found := strings.Cut(section, nextHeading)
	require.True(t, found, "%s does not have the headings %q and %q", file, heading, nextHeading)

	section = strings.NewReplacer("[", "", "]", "", "`", "").Replace(section)
	listItem := regexp.MustCompile(`(?m)^(?://   )?- (.*)`) // in a Go comment or in Markdown
	for _, item := range listItem.FindAllStringSubmatch(section, -1) {
		items = append(items, item[1])
	}
	require.NotEmpty(t, items, "list items under %q in %s", heading, file)
	return items
}
