package bench

import (
	"bytes"
	"io"
	"math"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

var must = testenv.NoError

func TestPairTakesAndReleasesTheLock(t *testing.T) {
	testenv.RedisServer(t)
	f, err := startFleet(t.Context(), 5)
	must(t, err)
	defer func() { must(t, f.close()) }()
	contenders, err := newContenders(t.Context(), f)
	must(t, err)
	quorums := map[string]int{"quorumlock on one master": 1, "redislock on one master": 1, oneRoundTrip: 0}
	for _, c := range contenders {
		t.Run(c.name, func(t *testing.T) {
			quorum, special := quorums[c.name]
			if !special {
				quorum = 3
			}
			if c.stopped != nil {
				must(t, f.stop(t.Context(), c.stopped))
			}
			must(t, c.pair("opens the connections of "+c.name, func() {}))
			held, start := 0, time.Now()
			if err := c.pair(t.Name(), func() { held = mastersWith(t, f, t.Name()) }); err != nil {
				t.Error(err)
			}
			if c.stopped != nil {
				must(t, f.resume(t.Context(), c.stopped))
			}
			if took := time.Since(start); c.proxied && took < roundTrip {
				t.Errorf("it took %v, want at least %v", took, roundTrip)
			}
			if held < quorum || quorum < 3 && held > quorum {
				t.Errorf("during the work %d masters had the lock, want a quorum of %d", held, quorum)
			}
			// A release may go on in the background.
			testenv.Eventually(t, "no master has the lock", func() bool { return mastersWith(t, f, t.Name()) == 0 })
		})
	}
}

// mastersWith returns how many of the running masters have the key.
func mastersWith(t *testing.T, f *fleet, key string) (n int) {
	for _, client := range f.running() {
		found, err := client.Exists(t.Context(), key).Result()
		must(t, err)
		n += int(found)
	}
	return n
}

func TestComparePrintsANumberForEveryMeasurement(t *testing.T) {
	testenv.RedisServer(t)
	var out bytes.Buffer
	s := Settings{Rounds: 1, Interval: time.Millisecond}
	must(t, Compare(t.Context(), s, &out, io.Discard))
	tables := strings.Split(out.String(), "\n\n")[1:]
	if len(tables) != 2 {
		t.Fatalf("%d tables, want 2:\n%s", len(tables), &out)
	}
	for i, texts := range []int{3, 1} {
		rows := strings.Split(strings.TrimSpace(tables[i]), "\n")[2:]
		if len(rows) < 10 {
			t.Errorf("table %d has only %d rows", i, len(rows))
		}
		for _, row := range rows {
			numbers := 0
			for _, cell := range strings.Split(strings.Trim(row, "|"), "|")[texts:] {
				if cell = strings.TrimSpace(cell); cell == "" {
					continue // not measured with this number of callers
				}
				value, err := strconv.ParseFloat(cell, 64)
				if err != nil || value < 0 || math.IsNaN(value) || math.IsInf(value, 0) {
					t.Errorf("%q is not a measurement, in %s", cell, row)
				}
				numbers++
			}
			if numbers == 0 {
				t.Errorf("no number in %s", row)
			}
		}
	}
}

func TestRatioTableDividesByTheRival(t *testing.T) {
	contenders := []contender{
		{name: "a", callers: oneAndMany, rival: "b", compared: []metric{pairsPerSecond, p50}},
		{name: "b", callers: all},
	}
	got := ratioTable(contenders, results{
		{"a", 1}: {{pairsPerSecond: 300, p50: 10}}, {"a", 128}: {{pairsPerSecond: 10, p50: 10}},
		{"b", 1}: {{pairsPerSecond: 100, p50: 40}}, {"b", 128}: {{pairsPerSecond: 20, p50: 5}},
	})
	var text bytes.Buffer
	got.write(&text)
	want := `
| contender | compared         | with | 1 caller | 16 callers | 128 callers |
|-----------|------------------|------|---------:|-----------:|------------:|
| a         | times as fast as | b    |     3.00 |            |        0.50 |
| a         | p50, relative to | b    |     0.25 |            |        2.00 |
`
	if "\n"+text.String() != want {
		t.Errorf("got\n%s\nwant%s", &text, want)
	}
}

func TestRatioComparesWithinARound(t *testing.T) {
	a, b := run{"a", 1}, run{"b", 1}
	r := results{ // the machine is slow in the second round, and a alone in the third
		a: {{p50: 10}, {p50: 100}, {p50: 90}},
		b: {{p50: 5}, {p50: 50}, {p50: 5}},
	}
	if got := r.ratio(a, b, p50); got != 2 {
		t.Errorf("ratio %v, want 2", got)
	}
	if got := r.median(a, p50); got != 90 {
		t.Errorf("median %v, want 90", got)
	}
}
