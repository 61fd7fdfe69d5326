package play

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestOpenTranslatesTheNamesOfAStoredAddress(t *testing.T) {
	want := mustOpen(t, "#play=gc-pause,no-lock,reads+writes")

	got := mustOpen(t, "#play=gc-pause,none,all")

	assert.Equal(t, want.Plan, got.Plan)
}
