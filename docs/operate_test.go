package docs_test

import (
	"regexp"
	"strings"
	"testing"
)

// The redis.conf of masters.md has a password.
func TestCommandsForAMasterAskForItsPassword(t *testing.T) {
	for _, page := range []string{"masters", "masters-reference", "one-redis", "stuck"} {
		for _, line := range regexp.MustCompile("redis-cli .*").FindAllString(read(t, "docs/operate/"+page+".md"), -1) {
			if !strings.Contains(line, "--askpass") && !strings.Contains(line, "SENTINEL") {
				t.Errorf("%s.md: a master would refuse %s", page, line)
			}
		}
	}
}

func TestPagesKeepTheStepsThatPreventHarm(t *testing.T) {
	for _, c := range []struct{ page, step, harm string }{
		{"operate/masters", "CONFIG SET appendonly yes", "a server with a snapshot restarts empty"},
		{"operate/masters", "ignores `requirepass`", "a server with an aclfile has no password"},
		{"operate/masters", "reveals `requirepass`", "a limited user can become the administrator"},
		{"operate/one-redis", "masterauth ADMIN_PASSWORD", "no replica can follow the master"},
		{"operate/one-redis", "auth-pass mymaster ADMIN_PASSWORD", "the Sentinels promote no replica"},
		{"operate/masters-reference", "down for the longest TTL and the longest minimum hold", "a job runs again after a repair"},
		{"guide/command-reference", "and any `--password-file`", "an inner run cannot log in"},
	} {
		if text := strings.Join(strings.Fields(read(t, "docs/"+c.page+".md")), " "); !strings.Contains(text, c.step) {
			t.Errorf("%s.md lacks %q, so %s", c.page, c.step, c.harm)
		}
	}
}
