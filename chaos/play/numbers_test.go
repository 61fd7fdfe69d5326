package play

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/odds"
)

func TestReadAddressNamesTheFieldThatMakesNoSense(t *testing.T) {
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

func TestSheetHasNoTableOfRedisAfterNoRedis(t *testing.T) {
	sheet := ReadAddress("data=database,restarts-per-year=1").Sheet
	if !strings.Contains(sheet, "No Redis") || regexp.MustCompile(`<table|<svg|Sentinel`).MatchString(sheet) {
		t.Error(sheet)
	}
}

func TestSheetPlotsFiguresAsDotsAndBoundsBelowTheScale(t *testing.T) {
	const hostile = `<img src="x">`
	series := odds.Series{Row: hostile}
	for i, lease := range []time.Duration{3 * time.Second, 30 * time.Second, 300 * time.Second} {
		unguarded := odds.Estimate{Value: []float64{10, 1, 0}[i], High: 10}
		series.Points = append(series.Points, odds.Point{
			Lease: lease, Incidents: odds.Incidents{Unguarded: unguarded, Guarded: odds.Estimate{High: .1}}, HolderDies: odds.Wait{Median: lease, Runs: 1},
		})
	}
	sheet := Sheet(odds.Table{Numbers: odds.Defaults(), Rows: []odds.Row{{Name: hostile}}, Series: []odds.Series{series}})
	var heights []float64
	for _, dot := range regexp.MustCompile(`cy="([0-9.]+)"`).FindAllStringSubmatch(sheet, -1) {
		y, _ := strconv.ParseFloat(dot[1], 64)
		heights = append(heights, y)
	}
	// The scale is from 1 to 10.
	if want := []float64{plotTop, plotBottom}; !slices.Equal(heights, want) {
		t.Errorf("the dots are at %v, want %v", heights, want)
	}
	belowScale := regexp.MustCompile(`n-bound" d="M[0-9.]+ ` + strconv.Itoa(plotNone+4) + `l`)
	if bounds := len(belowScale.FindAllString(sheet, -1)); bounds != 1 || !strings.Contains(sheet, "no guarantee rules one out") {
		t.Errorf("%d bounds are below the scale, or they are not explained:\n%s", bounds, sheet)
	}
	if strings.Contains(sheet, "<img") {
		t.Errorf("a name is not escaped:\n%s", sheet)
	}
}

// With a lease of 6 s or less, the figure for a leader's clock jump is an upper bound.
func TestSheetPlotsTheClockFigureOfAShortLeaseAsABound(t *testing.T) {
	sheet := ReadAddress("preset=leader,clock-jumps-per-year=1").Sheet
	for lease, mark := range map[string]string{"1.5 s": "path", "5 s": "path", "15 s": "circle", "45 s": "circle"} {
		found := regexp.MustCompile(`one Redis, lease ` + lease + `: (&lt;)?[0-9.]+</title></(\w+)>`).FindStringSubmatch(sheet)
		if found == nil || found[2] != mark || (found[1] != "") != (mark == "path") {
			t.Errorf("lease %s: %q, want a %s", lease, found, mark)
		}
	}
	if !strings.Contains(sheet, "on the scale is only an upper bound") {
		t.Errorf("the bounds are not explained:\n%s", sheet)
	}
}
