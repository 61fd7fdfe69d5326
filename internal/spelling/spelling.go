// Package spelling matches the names that people type with the names that a program knows.
package spelling

import "strings"

var separators = strings.NewReplacer("-", "", "_", "", " ", "")

// Fold returns a name in lower case, without hyphens, underscores and spaces.
func Fold(name string) string { return separators.Replace(strings.ToLower(strings.TrimSpace(name))) }

// Hint returns " (did you mean NAME?)" with the name that is nearest to typed, or "" if no name is near.
func Hint(typed string, names []string) string {
	typed = Fold(typed)
	nearest, least := "", 0
	for _, name := range names {
		folded := Fold(name)
		d := distance(typed, folded)
		near := d <= max(1, len(folded)/3) || len(typed) >= 3 && strings.Contains(folded, typed)
		if near && (nearest == "" || d < least) {
			nearest, least = name, d
		}
	}
	if nearest == "" {
		return ""
	}
	return " (did you mean " + nearest + "?)"
}

// distance counts the insertions, deletions, replacements and swaps of neighbors that turn a into b.
func distance(a, b string) int {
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
