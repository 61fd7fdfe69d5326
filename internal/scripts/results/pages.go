package main

// The tests are in chaos/internal/report/markdown_script_test.go, beside the code that writes the report.

import (
	"errors"
	"regexp"
	"strings"
)

// propertiesPlaceholder is the line of the report that the summary of the properties replaces.
const propertiesPlaceholder = "\n    $ make properties\n"

// withSummary inserts the summary of the properties into the report.
func withSummary(report, summary string) string {
	const link = "[properties.md](docs/results/properties.md) has the full output, with an example for each fault."
	return strings.Replace(report, propertiesPlaceholder, "\n"+summary+"\n"+link+"\n", 1)
}

// propertiesPage returns a page that shows the output of make properties as a code block.
func propertiesPage(output string) string {
	var page strings.Builder
	page.WriteString("# Property test results\n\n" +
		"`make results` wrote this page from one run of [the property tests](../../chaos/properties_test.go).\n" +
		"[RESULTS.md](../../RESULTS.md#with-and-without-fencing) has the summary. " +
		"A run that finds no failure is not a proof.\n\n" +
		"    $ make properties\n")
	for line := range strings.Lines(output) {
		switch line {
		case "PASS\n": // printed by package testing
		case "\n":
			page.WriteString(line)
		default:
			page.WriteString("    " + line)
		}
	}
	return page.String()
}

// The README's copy of the overview stands between these lines.
const (
	overviewStart = "<!-- make results writes the table -->\n"
	overviewEnd   = "<!-- end of the table -->\n"
)

// overview captures from the bold conclusion up to the sentence that introduces the pictures. If a
// run supports no conclusion, the overview starts with the explanation of fencing.
var overview = regexp.MustCompile(`(?ms)^((?:\*\*|With \*fencing).*?\n)\n[^\n]*\n\n!\[`)

// withOverview copies the overview from the report into the README.
func withOverview(readme, report string) (string, error) {
	match := overview.FindStringSubmatch(report)
	if match == nil {
		return "", errors.New("RESULTS.md has no table")
	}
	top, rest, _ := strings.Cut(readme, overviewStart)
	_, bottom, found := strings.Cut(rest, overviewEnd)
	if !found {
		return "", errors.New("README.md lacks the comments around its table")
	}
	return top + overviewStart + "\n" + match[1] + "\n" + overviewEnd + bottom, nil
}
