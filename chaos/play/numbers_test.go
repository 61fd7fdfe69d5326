package play

import (
	"html"
	"regexp"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/odds"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestReadAddressNamesTheInvalidField(t *testing.T) {
	for address, key := range map[string]string{
		"lease=soon": "lease", "masters=8": "masters", "work=1min,rate=5/s": "rate", "%zz": "", strings.Repeat("x", 5000): "",
	} {
		if form := ReadAddress(address); form.Problem == "" || form.Key != key || form.Address != "" {
			t.Errorf("%.20s: %+v", address, form)
		}
	}
}

func TestReadAddressReturnsTheFieldsOfTheForm(t *testing.T) {
	typed := ReadFields(map[string]string{"lease": " 90s ", "rate": "2/h", "pauses-per-year": "0.5"})
	opened := ReadAddress(strings.ReplaceAll(typed.Address, ",", "%2C")) // as a chat program may pass it on
	if opened.Problem != "" || opened.Values["pauses-per-year"] != "0.5" || ReadFields(opened.Values).Address != typed.Address {
		t.Errorf("typed %+v, opened %+v", typed, opened)
	}
}

func TestReadFieldsAnswersWithTheAdvice(t *testing.T) {
	form := ReadFields(map[string]string{"preset": "leader", "go-on": "two", "restarts-per-year": "1"})
	if !strings.Contains(form.Sheet, "Redlock on five masters.") || !strings.Contains(form.Sheet, "The lease is 15 s") || regexp.MustCompile(`NaN|Inf|%!`).MatchString(form.Sheet) {
		t.Errorf("%+v", form)
	}
	if form := ReadFields(map[string]string{"go-on": "maybe"}); form.Sheet != "" || form.Key != "go-on" {
		t.Errorf("%+v", form)
	}
}

func TestSheetOmitsRedisFiguresIfItAdvisesAgainstRedis(t *testing.T) {
	sheet := ReadAddress("data=database,restarts-per-year=1").Sheet
	if !strings.Contains(sheet, "No Redis") || regexp.MustCompile(`<table|<svg|Sentinel`).MatchString(sheet) {
		t.Error(sheet)
	}
}

func TestSheetFoldsAllButTheVerdict(t *testing.T) {
	for _, address := range []string{"", "data=database", "preset=leader,go-on=two,restarts-per-year=1"} {
		n, err := odds.ParseAddress(address)
		testenv.NoError(t, err)
		table := odds.Compute(n)
		shown, folded, _ := strings.Cut(html.UnescapeString(Sheet(table)), "<details>")
		if shown != `<p class="n-verdict">`+table.Advice()[0].Take+"</p>" || !strings.HasSuffix(folded, "</details>") || !strings.Contains(folded, table.Leases().Title) {
			t.Errorf("%q shows %s\nand folds %s", address, shown, folded)
		}
	}
}

func TestSheetEscapesTheNamesOfARecordedTable(t *testing.T) {
	if sheet := Sheet(odds.Table{Numbers: odds.Defaults(), Rows: []odds.Row{{Name: `<img src="x">`}}}); strings.Contains(sheet, "<img") {
		t.Error(sheet)
	}
}
