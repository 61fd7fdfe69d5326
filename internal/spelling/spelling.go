// Package spelling matches user input against known names and suggests corrections for typos.
package spelling

import "strings"

var separators = strings.NewReplacer("-", "", "_", "", " ", "")

// Fold returns name in lower case with hyphens, underscores and spaces removed.
func Fold(name string) string { return separators.Replace(strings.ToLower(strings.TrimSpace(name))) }

// Hint returns " (did you mean NAME?)", where NAME is the closest match for typed among names. It
// returns "" if none is close enough.
func Hint(typed string, names []string) string {
	typed = Fold(typed)
	nearest, least := "", 0
	for _, name := range names {
		folded := Fold(name)
		d := distance(typed, folded)
		// Allow one edit per three characters of the name, and at least one. Also accept any
		// substring of the name that is at least three characters long, and another form of an
		// -ing word, such as "fence" for "fencing".
		isTypo := d <= max(1, len(folded)/3)
		isPart := len(typed) >= 3 && strings.Contains(folded, typed)
		stem, hasStem := strings.CutSuffix(folded, "ing")
		sharesStem := hasStem && strings.Contains(typed, stem)
		near := isTypo || isPart || sharesStem
		if near && (nearest == "" || d < least) {
			nearest, least = name, d
		}
	}
	if nearest == "" {
		return ""
	}
	return " (did you mean " + nearest + "?)"
}

// distance returns the edit distance between a and b, counting insertions, deletions, substitutions
// and adjacent transpositions.
func distance(a, b string) int {
	// row[j] is the distance between a[:i] and b[:j]; old and older are the two previous rows.
	older, old, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for i := range len(a) + 1 {
		older, old, row = old, row, older
		for j := range row {
			switch {
			case i == 0 || j == 0:
				row[j] = i + j
			case a[i-1] == b[j-1]:
				row[j] = old[j-1]
			case i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1]:
				row[j] = 1 + min(older[j-2], old[j], row[j-1])
			default:
				row[j] = 1 + min(old[j-1], old[j], row[j-1])
			}
		}
	}
	return row[len(b)]
}
