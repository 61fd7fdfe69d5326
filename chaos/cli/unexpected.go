//go:build unix

package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/chaos/internal/suite"
)

// unexpectedFolder holds a subfolder for each run that had an unexpected result. The logs are kept
// separately because the next run overwrites the results, and the failure may never recur.
const unexpectedFolder = "unexpected"

// keepUnexpected writes a log for each cell that fails the run and prints the logs' location.
func keepUnexpected(w io.Writer, out string, record suite.Record) error {
	cells := slices.DeleteFunc(slices.Clone(record.Cells), func(c report.Cell) bool {
		return c.AsExpected() && !c.Missed()
	})
	if len(cells) == 0 {
		return nil
	}
	folder := filepath.Join(out, unexpectedFolder, record.Meta.Started.Format("2006-01-02T15-04-05.000Z"))
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return fmt.Errorf("save the logs: %w", err)
	}
	for _, c := range cells {
		log, err := logOf(c, record)
		if err == nil {
			err = os.WriteFile(filepath.Join(folder, logName(c)), []byte(log), 0o644)
		}
		if err != nil {
			return fmt.Errorf("save the logs: %w", err)
		}
	}
	fmt.Fprintf(w, "\nLogs for the unexpected and inconclusive results are in %s\n", folder)
	return nil
}

var notForFileNames = regexp.MustCompile(`[^\w.+-]`)

func logName(c report.Cell) string {
	name := strings.Join([]string{c.World, c.Fault, c.Scheme, string(c.Guard)}, "_")
	return notForFileNames.ReplaceAllString(name, "-") + ".log"
}

// logOf returns everything known about a cell: the machine, the result and the events.
func logOf(c report.Cell, record suite.Record) (string, error) {
	facts, err := json.MarshalIndent(map[string]any{"meta": record.Meta, "run": record.Run, "cell": c}, "", "  ")
	events := record.Logs[c.Key()]
	i := slices.IndexFunc(record.Stories, func(s report.Story) bool { return s.Key == c.Key() })
	if events == "" && i >= 0 {
		events = record.Stories[i].Events.String()
	}
	return report.Printable(fmt.Sprintf("To reproduce: %s\n\n%s\n\n%s", c.Replay, facts, events)), err
}
