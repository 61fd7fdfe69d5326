package play

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/redlock"
)

// ShortTokens maps the long fencing tokens of one run to short numbers for display: #1, #2 and so
// on. The numbering preserves token order.
type ShortTokens map[redlock.Token]float64

const minLongToken = 1_000_000

var longNumber = regexp.MustCompile(`\d{7,}`)

// ShortTokensOf numbers the tokens in h.
func ShortTokensOf(h chaos.History) ShortTokens {
	var tokens []redlock.Token
	for _, e := range h {
		tokens = append(tokens, e.Token)
	}
	slices.Sort(tokens)
	s := ShortTokens{}
	for _, token := range tokens {
		s.Add(token)
	}
	return s
}

// Add assigns a number to token, unless it already has one or is shorter than seven digits.
// Existing numbers may already have been printed and cannot change, so an out-of-order token gets a
// fractional number.
func (s ShortTokens) Add(token redlock.Token) {
	if token < minLongToken || s[token] > 0 {
		return
	}
	below := 0.0
	for other, n := range s {
		if other < token {
			below = max(below, n)
		}
	}
	above := below + 2 // so that a new largest token gets below+1
	for other, n := range s {
		if other > token {
			above = min(above, n)
		}
	}
	s[token] = (below + above) / 2
}

// Shorten replaces each known token in text with its short number.
func (s ShortTokens) Shorten(text string) string { return s.replace(text, "#") }

// renumber returns e with its tokens replaced by their short numbers.
func (s ShortTokens) renumber(e chaos.Event) chaos.Event {
	e.Token = cmp.Or(redlock.Token(s[e.Token]), e.Token)
	e.Text = s.replace(e.Text, "")
	return e
}

func (s ShortTokens) replace(text, prefix string) string {
	return longNumber.ReplaceAllStringFunc(text, func(digits string) string {
		if token, err := strconv.ParseInt(digits, 10, 64); err == nil && s[token] > 0 {
			return fmt.Sprint(prefix, s[token])
		}
		return digits
	})
}

// String lists each short number with the token it stands for.
func (s ShortTokens) String() string {
	var parts []string
	for _, token := range slices.Sorted(maps.Keys(s)) {
		parts = append(parts, fmt.Sprintf("#%v = %d", s[token], token))
	}
	return strings.Join(parts, ", ")
}
