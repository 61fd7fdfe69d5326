package docs_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
)

// The redis.conf in masters.md sets a password, so a master refuses commands that come without it.
func TestCommandsForAMasterAskForItsPassword(t *testing.T) {
	redisCLI := regexp.MustCompile("redis-cli .*")

	checked := 0
	for _, page := range []string{"masters", "masters-reference", "one-redis", "stuck"} {
		for _, command := range redisCLI.FindAllString(readFile(t, "docs/operate/"+page+".md"), -1) {
			isForMaster := !strings.Contains(command, "SENTINEL")
			if isForMaster {
				assert.Contains(t, command, "--askpass", "command in %s.md", page)
				checked++
			}
		}
	}

	assert.Positive(t, checked, "commands for a master in these pages")
}

func TestPermissionsInTheManualAreThoseThatAreTested(t *testing.T) {
	rules := readPage(t, "docs/operate/masters.md").Find(`    user locks (.*)`)

	assert.Equal(t, masterstest.DocumentedACL, rules)
}
