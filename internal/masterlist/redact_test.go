package masterlist

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestRedactArgumentsHidesThePasswordOfAURLWithoutAScheme(t *testing.T) {
	for _, arg := range []string{
		":s3cr3t@host", "--to=:s3cr3t@host", "a:6379,:s3cr3t@b", "redis//:s3cr3t@host",
		"user:s3cr3t@host:6379", "user:s3cr3t@[::1]:6379/0,b:6379",
	} {
		assert.NotContains(t, RedactArguments("invalid argument "+arg, []string{arg}), "s3cr3t")
	}
}

func TestRedactArgumentsKeepsLockNamesPlansAndImages(t *testing.T) {
	for _, arg := range []string{
		"mail:alice@example.com",
		"--key=mail:alice@example.com",
		"redlock any no-guard counter 2x1 1 1@1:cut,A 1@2:amnesia,B",
		"docker run -i my-lock:1@sha256:0123abcd",
	} {
		assert.Equal(t, "error in "+arg, RedactArguments("error in "+arg, []string{arg}))
	}
}

// A URL that is typed in place of a lock name, as in "redlock revoke URL", is among the names to keep.
func TestRedactArgumentsHidesThePasswordOfAURLThatIsGivenAsALockName(t *testing.T) {
	for _, url := range []string{"redis://host?password=s3cr3t", "redis://user:s3cr3t@host", "unix:///run/redis?password=s3cr3t"} {
		assert.NotContains(t, RedactArguments("cannot revoke "+url, []string{"revoke", url}, url), "s3cr3t")
	}
}

// Each match allocates, so the allocations show how often an argument is examined.
func TestRedactForCobraExaminesEachArgumentOnce(t *testing.T) {
	const urls = 200
	args := append([]string{"help"}, slices.Repeat([]string{"redis://:s3cr3t@host"}, urls)...)

	assert.NotContains(t, strings.Join(RedactForCobra(args), " "), "s3cr3t")
	assert.Less(t, testing.AllocsPerRun(1, func() { RedactForCobra(args) }), float64(urls*urls/2))
}
