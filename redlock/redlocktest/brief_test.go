package redlocktest

import (
	"strings"
	"testing"
)

func TestBriefKeepsTheTableAndTheRows(t *testing.T) {
	columns := strings.Repeat("name, ", 40)
	for _, c := range []struct{ what, guard, want string }{
		{"-- name: Get :one\nSELECT n\n\tFROM stock [1]", "", "SELECT n FROM stock [1]"},
		{"SELECT " + columns + "n FROM stock WHERE id = $1 [7]", "", "SELECT ... FROM stock WHERE id = $1 [7]"},
		{"INSERT 1; " + strings.Repeat("INSERT 2; ", 20) + "DELETE", "", "INSERT 1; DELETE; ... (22 statements)"},
		{"UPDATE stock SET " + columns + " [1, token1]", "fence.SQL.Set", "UPDATE stock SET ... (fence.SQL.Set) [1, token1]"},
		{"SELECT " + columns + "n FROM stock WHERE id = 1", "fence.SQL.Get", "SELECT ... FROM stock (fence.SQL.Get)"},
		{"INSERT IGNORE INTO tokens (" + columns + ")", "fence.F", "INSERT IGNORE INTO tokens ... (fence.F)"},
	} {
		if got := brief(c.what, c.guard); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
	for guard, most := range map[string]int{"": 400, "fence.F": 100} {
		got := brief("UPDATE stock SET "+columns+"WHERE id = $1 ["+columns+"7]", guard)
		if len(got) > most || !strings.HasSuffix(got, "7]") || guard == "" && !strings.Contains(got, "WHERE id = $1") {
			t.Errorf("got %d characters: %s", len(got), got)
		}
	}
}
