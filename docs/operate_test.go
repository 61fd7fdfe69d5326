package docs_test

import (
	"regexp"
	"strings"
	"testing"
)

// The redis.conf of masters.md has a password.
func TestCommandsForAMasterAskForItsPassword(t *testing.T) {
	for _, page := range []string{"masters", "masters-reference", "one-redis", "stuck"} {
		for _, line := range regexp.MustCompile("redis-cli .*").FindAllString(readFile(t, "docs/operate/"+page+".md"), -1) {
			if !strings.Contains(line, "--askpass") && !strings.Contains(line, "SENTINEL") {
				t.Errorf("%s.md: a master would refuse %s", page, line)
			}
		}
	}
}
