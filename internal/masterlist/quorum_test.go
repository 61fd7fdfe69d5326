package masterlist

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestCutQuorumAcceptsTheSameFormsAsAMasterList(t *testing.T) {
	texts := []string{
		// On a line of its own.
		"quorum=2\na:1",
		"quorum=2    # step 1\r\na:1",
		"quorum=2 // step 1\na:1",
		"\"quorum=2\"\na:1",
		"“quorum=2”,\na:1",
		"- quorum=2\n- a:1",
		// Other spellings.
		"quorum = 2\na:1",
		"quorum: 2\na:1",
		"\ufeffQuorum=\u00a02\u200b\na:1",
		"REDLOCK_QUORUM=2\nREDLOCK_MASTERS=a:1",
		"a:1\nexport REDLOCK_QUORUM=\"2\"",
		// On the same line as a master.
		"quorum=2,a:1",
		"quorum=2;a:1",
		"quorum=2 a:1",
		"a:1, quorum=2",
		`["quorum=2", "a:1"]`,
		"[quorum=2, a:1]",
		"[a:1, quorum=2]",
		`export REDLOCK_MASTERS="quorum=2,a:1"`,
		"REDLOCK_MASTERS='quorum=2,\na:1'",
		"REDLOCK_MASTERS='[\"quorum=2\", \"a:1\"]'",
		"masters:\n- a:1\nquorum: 2",
		"REDLOCK_MASTERS=quorum=2,a:1 REDLOCK_QUORUM=2",
		// Quorums in comments do not count.
		"# quorum=3\nquorum=2\na:1 # quorum=4",
	}
	for _, text := range texts {
		t.Run(text, func(t *testing.T) {
			rest, quorum, err := CutQuorum(text)

			require.NoError(t, err)
			assert.Equal(t, 2, quorum)
			assertAllParsersReturn(t, []string{"redis://a:1"}, rest)
		})
	}
}

func TestCutQuorumKeepsHostsAndPasswords(t *testing.T) {
	texts := []string{
		// A host is named quorum.
		"quorum:6379",
		"a:1,quorum:2",
		"redis://quorum",
		// A password contains "quorum=".
		"redis://u:a,quorum=2,b@h",
		"redis://u:a;quorum=@h",
	}
	for _, text := range texts {
		t.Run(text, func(t *testing.T) {
			rest, quorum, err := CutQuorum(text)

			assert.NoError(t, err)
			assert.Equal(t, text, rest)
			assert.Zero(t, quorum)
		})
	}
}

// An operator who commented the line out would silently get the default quorum.
func TestErrorForAnInvalidQuorumNeverSuggestsAComment(t *testing.T) {
	lines := []string{
		"quorum=",
		"quorum",
		"quorum=0",
		"quorum=-1",
		"quorum=five",
		"quorum=2.5",
		"quorum=2#a",
		"quorum=2,quorum=3",
		"qourum=2", // misspelled
	}
	for _, line := range lines {
		t.Run(line, func(t *testing.T) {
			rest, _, err := CutQuorum("a:1\n" + line)
			if err == nil { // the line was not recognized as a quorum, so the parser must refuse it
				_, err = ParseFile(rest)
			}

			require.ErrorContains(t, err, "quorum")
			assert.Regexp(t, `^line 2: `, err.Error())
			assert.NotContains(t, err.Error(), "#")
		})
	}
}
