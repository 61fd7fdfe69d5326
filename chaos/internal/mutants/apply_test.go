package mutants_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/mutants"
)

// These tests compile no mutant, so they have no build tag, and make test names each mutant that a
// change to the source has broken.

// root is the repository's root folder.
const root = "../../.."

func TestMutantsForHuntApplyToTheSource(t *testing.T) {
	assert.NotEmpty(t, overlayForHunt(t))
}

func TestMutantsForJudgesApplyToTheSource(t *testing.T) {
	assert.NotEmpty(t, overlayForJudges(t))
}

// overlayForHunt returns the source with all mutants of all.txt, each behind its switch.
func overlayForHunt(t *testing.T) mutants.Overlay {
	t.Helper()
	overlay, err := mutants.ApplySwitched(root, mutants.All()...)
	require.NoError(t, err)
	return overlay
}

// overlayForJudges returns the source with all mutants of judges.txt, each behind its switch. A
// mutant that several judges share is applied only once.
func overlayForJudges(t *testing.T) mutants.Overlay {
	t.Helper()
	var distinct []mutants.Mutant
	for _, m := range mutants.ForJudges() {
		if !slices.ContainsFunc(distinct, func(other mutants.Mutant) bool { return other.Name == m.Name }) {
			distinct = append(distinct, m)
		}
	}

	overlay, err := mutants.ApplySwitched(root, distinct...)
	require.NoError(t, err)
	return overlay
}
