package play

import (
	"html"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/odds"
)

func TestReadAddressNamesTheInvalidField(t *testing.T) {
	tests := []struct {
		name    string
		address string
		wantKey string // empty if no single field is at fault
	}{
		{name: "not a duration", address: "lease=soon", wantKey: "lease"},
		{name: "too many masters", address: "masters=8", wantKey: "masters"},
		{name: "too much work", address: "work=1min,rate=5/s", wantKey: "rate"},
		{name: "an invalid escape", address: "%zz"},
		{name: "too long", address: strings.Repeat("x", 5000)},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			form := ReadAddress(tt.address)

			assert.NotEmpty(t, form.Problem)
			assert.Equal(t, tt.wantKey, form.Key)
			assert.Empty(t, form.Address)
		})
	}
}

func TestReadAddressRestoresTheFormFields(t *testing.T) {
	typed := ReadFields(map[string]string{"lease": " 90s ", "rate": "2/h", "pauses-per-year": "0.5"})
	escaped := strings.ReplaceAll(typed.Address, ",", "%2C") // as a chat program may pass it on

	opened := ReadAddress(escaped)

	assert.Empty(t, opened.Problem)
	assert.Equal(t, "0.5", opened.Values["pauses-per-year"])
	assert.Equal(t, typed.Address, ReadFields(opened.Values).Address)
}

func TestReadFieldsAnswersWithTheAdvice(t *testing.T) {
	form := ReadFields(map[string]string{"preset": "leader", "go-on": "two", "restarts-per-year": "1"})

	require.Empty(t, form.Problem)
	assert.Contains(t, form.Sheet, "Redlock on five masters.")
	assert.Contains(t, form.Sheet, "The lease is 15 s")
	assert.NotRegexp(t, `NaN|Inf|%!`, form.Sheet)
}

func TestReadFieldsGivesNoAdviceIfAFieldIsInvalid(t *testing.T) {
	form := ReadFields(map[string]string{"go-on": "maybe"})

	assert.Empty(t, form.Sheet)
	assert.Equal(t, "go-on", form.Key)
}

func TestSheetOmitsRedisFiguresIfItAdvisesAgainstRedis(t *testing.T) {
	sheet := ReadAddress("data=database,restarts-per-year=1").Sheet

	assert.Contains(t, sheet, "No Redis")
	assert.NotRegexp(t, `<table|<svg|Sentinel`, sheet)
}

func TestSheetFoldsAllButTheVerdict(t *testing.T) {
	tests := []struct {
		name    string
		address string
	}{
		{name: "defaults", address: ""},
		{name: "no Redis", address: "data=database"},
		{name: "five masters", address: "preset=leader,go-on=two,restarts-per-year=1"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			n, err := odds.ParseAddress(tt.address)
			require.NoError(t, err)
			table := odds.Compute(n)

			sheet := html.UnescapeString(Sheet(table))

			shown, folded, _ := strings.Cut(sheet, "<details>")
			assert.Equal(t, `<p class="n-verdict">`+table.Advice()[0].Take+"</p>", shown)
			assert.Contains(t, folded, table.Leases().Title)
			assert.Regexp(t, `</details>$`, folded)
		})
	}
}

func TestSheetEscapesTheNamesOfARecordedTable(t *testing.T) {
	table := odds.Table{Numbers: odds.Defaults(), Rows: []odds.Row{{Name: `<img src="x">`}}}

	assert.NotContains(t, Sheet(table), "<img")
}
