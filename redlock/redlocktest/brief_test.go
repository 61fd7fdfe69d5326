package redlocktest

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// columns is a list that is too long to show in a trace.
var columns = strings.Repeat("name, ", 40)

func TestBriefKeepsTheTableAndTheRows(t *testing.T) {
	tests := []struct {
		name      string
		statement string // followed by its arguments in brackets
		guard     string // the function of package fence that sent it, if any
		want      string
	}{
		{
			name:      "comment and line breaks",
			statement: "-- name: Get :one\nSELECT n\n\tFROM stock [1]",
			want:      "SELECT n FROM stock [1]",
		},
		{
			name:      "many columns",
			statement: "SELECT " + columns + "n FROM stock WHERE id = $1 [7]",
			want:      "SELECT ... FROM stock WHERE id = $1 [7]",
		},
		{
			name:      "statements that differ only in numbers are shown once",
			statement: "INSERT 1; " + strings.Repeat("INSERT 2; ", 20) + "DELETE",
			want:      "INSERT 1; DELETE; ... (22 statements)",
		},
		{
			name:      "guard's UPDATE",
			statement: "UPDATE stock SET " + columns + " [1, token1]",
			guard:     "fence.SQL.Set",
			want:      "UPDATE stock SET ... (fence.SQL.Set) [1, token1]",
		},
		{
			name:      "guard's SELECT",
			statement: "SELECT " + columns + "n FROM stock WHERE id = 1",
			guard:     "fence.SQL.Get",
			want:      "SELECT ... FROM stock (fence.SQL.Get)",
		},
		{
			name:      "guard's INSERT",
			statement: "INSERT IGNORE INTO tokens (" + columns + ")",
			guard:     "fence.F",
			want:      "INSERT IGNORE INTO tokens ... (fence.F)",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.want, brief(tt.statement, tt.guard))
		})
	}
}

func TestBriefBoundsTheLengthButKeepsTheLastArgument(t *testing.T) {
	statement := "UPDATE stock SET " + columns + "WHERE id = $1 [" + columns + "7]"

	// brief keeps about 160 characters of a statement, and 200 of its arguments.
	plain := brief(statement, "")
	assert.LessOrEqual(t, len(plain), 400, plain)
	assert.Contains(t, plain, "WHERE id = $1")
	assert.Regexp(t, `7\]$`, plain)

	// Of a guard's statement, it keeps only the verb, the table and about 60 characters of the arguments.
	guarded := brief(statement, "fence.F")
	assert.LessOrEqual(t, len(guarded), 100, guarded)
	assert.Regexp(t, `7\]$`, guarded)
}
