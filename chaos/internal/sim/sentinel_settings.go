package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// sentinelNames lists the names that a plan uses for the settings returned by sentinelValues, in
// the same order.
var sentinelNames = []string{"down-after", "lag", "wait", "max-lag"}

func sentinelValues(s *chaos.Sentinel) []*time.Duration {
	return []*time.Duration{&s.DownAfter, &s.Lag, &s.Wait, &s.MaxLag}
}

// sentinelWords formats s, which may be nil, as words for [Plan.String].
func sentinelWords(s *chaos.Sentinel) []string {
	if s == nil {
		return nil
	}
	words := []string{"sentinel"}
	for i, d := range sentinelValues(s) {
		if *d != 0 {
			words = append(words, sentinelNames[i]+"="+d.String())
		}
	}
	return words
}

func isSentinelSetting(name string) bool {
	return name == "sentinel" || slices.Contains(sentinelNames, name)
}

// parseSentinel parses one word produced by sentinelWords. Any such word implies "sentinel".
func (p *Plan) parseSentinel(word string) error {
	p.Sentinel = cmp.Or(p.Sentinel, new(chaos.Sentinel))
	if word == "sentinel" {
		return nil
	}
	name, value, _ := strings.Cut(word, "=")
	d, err := time.ParseDuration(value)
	i := slices.Index(sentinelNames, name)
	if i < 0 || err != nil || d <= 0 || d > time.Hour {
		return fmt.Errorf("%q: expected sentinel, or %s= with a positive duration of at most 1h",
			word, strings.Join(sentinelNames, "=, "))
	}
	*sentinelValues(p.Sentinel)[i] = d
	return p.Sentinel.Check()
}
