package masterlist

import (
	"slices"
	"strings"
	"testing"
)

func TestParseAcceptsListsAsPeopleWriteThem(t *testing.T) {
	want := []string{"redis://a:1", "redis://[::1]:2"}
	for _, form := range []string{
		"A\nB", "A\r\nB\r\n", "A\rB", "A,B", "A, B,", "A,\nB", "A;B", "A B", "\tA\tB ", "\ufeffA\u00a0B\u200b",
		`"A","B"`, `"A,B"`, "'A'\n“B”", `["A", "B"]`, "[A, B]", "[A B]", "[\n \"A\",\n \"B\"\n]", "- A\n- B",
		"---\n- A\n- B", "--- # masters\r\n- A\r\n- B\r\n...\r\n",
		`export REDLOCK_MASTERS="A,B"`, "REDLOCK_NODES=A,B",
		"# masters, c:3\n\nA # ask ops@example.com, not c:3\n#redis://:x@c\nB, #last", "A // first\nB",
	} {
		for _, scheme := range []string{"", "redis://"} {
			text := strings.NewReplacer("MASTERS", "MASTERS", "A", scheme+"a:1", "B", scheme+"[::1]:2").Replace(form)
			for _, parse := range []func(string) ([]string, error){ParseFile, ParseLine, ParseValue} {
				if got, err := parse(text); err != nil || !slices.Equal(got, want) {
					t.Errorf("%q: got %q, %v", text, got, err)
				}
			}
		}
	}
}

func TestParseFileKeepsPunctuationInAURL(t *testing.T) {
	for _, url := range []string{
		"redis://u:a,b;c'd@h:1", "redis://:1,a:2@h", "redis://:1,a:2;b@h", "redis://[::1]", "unix:///my sockets/a,b", "redis://h?client_name=a,b",
	} {
		if got, err := ParseFile(url); err != nil || !slices.Equal(got, []string{url}) {
			t.Errorf("%q: got %q, %v", url, got, err)
		}
	}
}

func TestParseFileNamesTheLineAndTheCause(t *testing.T) {
	for line, cause := range map[string]string{
		"s3cr3t":                           "# before a title",
		"Our masters:":                     "# before a title",
		"[masters]":                        "# before a title",
		"a:1, b:70000":                     "entry 2 of 2: the URL has a port",
		"a:1 rack A":                       "neither a URL nor host:port",
		"user:s3cr3t@h:1":                  "does not begin with redis://",
		"redsi://:s3cr3t@h":                "did you mean redis?",
		"redis://:s3cr3t@h?readTimeout=1s": "did you mean read_timeout?",
		"redis://u:1 #s3cr3t@h":            "percent-encoded",
		"redis:// a:1":                     "a space",
		"redis://:s3cr3t@ a:1":             "a space",
		"redis://a,b":                      "invalid host",
	} {
		_, err := ParseFile("# first\r\n\r\n" + line + "\r\nz:1")
		if err == nil || !strings.HasPrefix(err.Error(), "line 3: ") || !strings.Contains(err.Error(), cause) || strings.Contains(err.Error(), "s3cr3t") {
			t.Errorf("%q: got %v, want %q", line, err, cause)
		}
	}
}

func TestParseValueRefusesACommaInAPassword(t *testing.T) {
	if _, err := ParseValue("redis://user:1,s3cr3t@h"); err == nil || !strings.Contains(err.Error(), "%2C") {
		t.Errorf("got %v", err)
	}
}
