package transport_test

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// A lock name that has a hash tag is used as it is. Any other name is wrapped in braces.
func TestCounterKeyKeepsTheLocksHashTag(t *testing.T) {
	tests := []struct {
		name       string
		lock       string
		wantPrefix string
	}{
		{name: "plain name", lock: "lock", wantPrefix: "{lock}"},
		{name: "colon", lock: "a:b", wantPrefix: "{a:b}"},
		{name: "space", lock: " ", wantPrefix: "{ }"},
		{name: "only a tag", lock: "{a}", wantPrefix: "{a}"},
		{name: "tag in the middle", lock: "a{b}c", wantPrefix: "a{b}c"},
		{name: "two tags", lock: "a{b}{c}", wantPrefix: "a{b}{c}"},
		{name: "nested braces", lock: "{{a}}", wantPrefix: "{{a}}"},
		{name: "only an opening brace", lock: "{", wantPrefix: "{{}"},
		{name: "unclosed brace", lock: "{a", wantPrefix: "{{a}"},
		{name: "empty braces are not a tag", lock: "{}", wantPrefix: "{{}}"},
		{name: "only the first brace can open a tag", lock: "a{}b{c}d", wantPrefix: "{a{}b{c}d}"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.wantPrefix+":fence", transport.CounterKey(tt.lock))
			assert.Equal(t, tt.wantPrefix+":wait", transport.WaitersKey(tt.lock))
		})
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
