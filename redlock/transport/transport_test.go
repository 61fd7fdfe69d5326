package transport_test

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestCounterKeyKeepsTheLocksHashTag(t *testing.T) {
	for name, want := range map[string]string{
		"lock":     "{lock}:fence",
		"a:b":      "{a:b}:fence",
		" ":        "{ }:fence",
		"{a}":      "{a}:fence",
		"a{b}c":    "a{b}c:fence",
		"a{b}{c}":  "a{b}{c}:fence",
		"{{a}}":    "{{a}}:fence",
		"{":        "{{}:fence",
		"{a":       "{{a}:fence",
		"{}":       "{{}}:fence",       // no tag: there is nothing between the braces
		"a{}b{c}d": "{a{}b{c}d}:fence", // no tag: Redis looks at the first opening brace alone
	} {
		wantWaiters := strings.TrimSuffix(want, "fence") + "wait"

		assert.Equal(t, want, transport.CounterKey(name), "lock %q", name)
		assert.Equal(t, wantWaiters, transport.WaitersKey(name), "lock %q", name)
	}
}

// Redis Cluster runs a script only if all of its keys are in one hash slot.
func TestCounterKeySharesTheLocksHashSlot(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	names := []string{
		" ", "a\r\nb", "\x00", "\xff\xfe", "замок", "a:fence:b", "lock:wait", "{}:wait", strings.Repeat("{", 1000),
	}
	for len(names) < 10_000 {
		var name []byte
		for range 1 + random.IntN(12) {
			name = append(name, "{}ab:"[random.IntN(5)])
		}
		names = append(names, string(name))
	}
	reservedSuffix := regexp.MustCompile(`:fence$`)

	compared := 0
	for _, name := range names {
		counter := transport.CounterKey(name)

		assert.Regexp(t, reservedSuffix, counter, "the counter's key must not be a valid lock name")
		hasNoTag := hashTag(name) == name
		if hasNoTag && strings.Contains(name, "}") {
			continue // a tag cannot contain a closing brace, so no tag can match this name
		}
		assert.Equal(t, hashTag(name), hashTag(counter), "hash tags of %q and %q", name, counter)
		compared++
	}
	assert.Positive(t, compared, "names whose hash tags were compared")
}

// hashTag returns the part of a key that decides its slot (Redis cluster specification, "Hash tags").
func hashTag(key string) string {
	if _, rest, ok := strings.Cut(key, "{"); ok {
		if tag, _, ok := strings.Cut(rest, "}"); ok && tag != "" {
			return tag
		}
	}
	return key
}
