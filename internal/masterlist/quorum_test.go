package masterlist

import (
	"slices"
	"strings"
	"testing"
)

func TestCutQuorumAcceptsTheSameFormsAsAMasterList(t *testing.T) {
	for _, text := range []string{
		"quorum=2\na:1", "quorum=2    # step 1\r\na:1", "quorum=2 // step 1\na:1", "\"quorum=2\"\na:1", "“quorum=2”,\na:1", "- quorum=2\n- a:1",
		"quorum = 2\na:1", "quorum: 2\na:1", "\ufeffQuorum=\u00a02\u200b\na:1", "REDLOCK_QUORUM=2\nREDLOCK_MASTERS=a:1", "a:1\nexport REDLOCK_QUORUM=\"2\"",
		"quorum=2,a:1", "quorum=2;a:1", "quorum=2 a:1", "a:1, quorum=2", `["quorum=2", "a:1"]`, "[quorum=2, a:1]", "[a:1, quorum=2]",
		`export REDLOCK_MASTERS="quorum=2,a:1"`, "REDLOCK_MASTERS=quorum=2,a:1 REDLOCK_QUORUM=2", "# quorum=3\nquorum=2\na:1 # quorum=4",
	} {
		rest, quorum, err := CutQuorum(text)
		if err != nil || quorum != 2 {
			t.Errorf("%q: got %d, %v", text, quorum, err)
		}
		for _, parse := range []func(string) ([]string, error){ParseFile, ParseLine, ParseValue} {
			if urls, err := parse(rest); err != nil || !slices.Equal(urls, []string{"redis://a:1"}) {
				t.Errorf("%q: got %q, %v", text, urls, err)
			}
		}
	}
}

func TestCutQuorumKeepsHostsAndPasswords(t *testing.T) {
	for _, text := range []string{"quorum:6379", "a:1,quorum:2", "redis://quorum", "redis://u:a,quorum=2,b@h", "redis://u:a;quorum=@h"} {
		if rest, quorum, err := CutQuorum(text); rest != text || quorum != 0 || err != nil {
			t.Errorf("%q: got %q, %d, %v", text, rest, quorum, err)
		}
	}
}

func TestErrorForAnInvalidQuorumNeverSuggestsAComment(t *testing.T) {
	for _, line := range []string{"quorum=", "quorum", "quorum=0", "quorum=-1", "quorum=five", "quorum=2.5", "quorum=2#a", "quorum=2,quorum=3", "qourum=2"} {
		rest, _, err := CutQuorum("a:1\n" + line)
		if err == nil {
			_, err = ParseFile(rest)
		}
		if err == nil || !strings.HasPrefix(err.Error(), "line 2: ") || !strings.Contains(err.Error(), "quorum") || strings.Contains(err.Error(), "#") {
			t.Errorf("%q: got %v", line, err)
		}
	}
}
