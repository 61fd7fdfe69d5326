package transport_test

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestCounterKeyKeepsTheTagOfTheLock(t *testing.T) {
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
		if got := transport.CounterKey(name); got != want {
			t.Errorf("%q: got %q, want %q", name, got, want)
		}
		if got, want := transport.WaitersKey(name), strings.TrimSuffix(want, "fence")+"wait"; got != want {
			t.Errorf("%q: got %q, want %q", name, got, want)
		}
	}
}

func TestCounterKeyIsInTheHashSlotOfTheLock(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	names := []string{" ", "a\r\nb", "\x00", "\xff\xfe", "замок", "a:fence:b", "lock:wait", "{}:wait", strings.Repeat("{", 1000)}
	for len(names) < 10_000 {
		var name []byte
		for range 1 + random.IntN(12) {
			name = append(name, "{}ab:"[random.IntN(5)])
		}
		names = append(names, string(name))
	}
	apart := 0
	for _, name := range names {
		switch counter := transport.CounterKey(name); {
		case !strings.HasSuffix(counter, ":fence"):
			t.Errorf("%q: a lock may have the name %q of the counter", name, counter)
		case hashTag(name) == hashTag(counter):
		case !strings.Contains(name, "}"), hashTag(name) != name:
			t.Errorf("%q and %q are in different slots", name, counter)
		default:
			apart++ // a closing brace, and no tag: nothing can be done
		}
	}
	if apart == len(names) {
		t.Error("no name has its counter in its slot")
	}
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
