//go:build long

package alerts

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// lastMinute is the end of every scenario.
const lastMinute = 60

// A scenario is what Prometheus scrapes once a minute, and the alerts that must result.
type scenario struct {
	// series maps each series to its values in promtool's notation: "1x2" is 1 1 1, "0+5x2" is
	// 0 5 10, "_x2" is two missing samples, and "stale" is a failed scrape.
	series map[string]string

	alerts    []string // the labels of all alerts that fire in minute at
	at        int
	quietFrom int // no alert may fire in this minute or later
}

// An object is part of promtool's test file, which may be JSON because JSON is valid YAML.
type object = map[string]any

// check runs the page's rules through the scenarios.
func check(t *testing.T, scenarios ...scenario) {
	t.Helper()
	promtool, dir := testenv.Program(t, "promtool"), t.TempDir()
	rules := testenv.ReadPage(t, "../../../docs/operate/observing.md").Section("Alerts").Blocks("yaml")[0]
	var tests []object
	for _, s := range scenarios {
		tests = append(tests, s.test())
	}
	file, err := json.Marshal(object{"rule_files": []string{"rules.yml"}, "tests": tests})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "rules.yml"), []byte(rules), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "tests.yml"), file, 0o600))

	output, err := exec.Command(promtool, "test", "rules", filepath.Join(dir, "tests.yml")).CombinedOutput()

	assert.NoError(t, err, "%s", output)
}

// test returns the scenario in promtool's format.
func (s scenario) test() object {
	var input, alerts []object
	for series, values := range s.series {
		input = append(input, object{"series": series, "values": values})
	}
	for _, labels := range s.alerts {
		alerts = append(alerts, object{"labels": labels, "value": 1})
	}
	const firing = `ALERTS{alertstate="firing"}`
	return object{
		"name":         fmt.Sprint(s.series),
		"interval":     "1m",
		"input_series": input,
		"promql_expr_test": []object{{
			"expr":        fmt.Sprintf("count by (alertname, redlock_node) (%s)", firing),
			"eval_time":   fmt.Sprintf("%dm", s.at),
			"exp_samples": alerts,
		}, {
			// The extra seconds include the first minute, which Prometheus 3 leaves out of a range.
			"expr":      fmt.Sprintf("count_over_time(%s[%dm30s])", firing, lastMinute-s.quietFrom),
			"eval_time": fmt.Sprintf("%dm", lastMinute),
		}},
	}
}
