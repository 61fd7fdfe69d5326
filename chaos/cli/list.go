//go:build unix

package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
	"github.com/quorumlock/quorumlock/chaos/internal/suite"
)

func listCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List the scenarios, locks and faults",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			printList(cmd.OutOrStdout())
			return nil
		},
	}
}

const (
	listWidth = 80

	// tableScenarios is the number of rows in the README's table of lost updates. Their scenarios
	// come first in [scenarios.Listed].
	tableScenarios = 6
)

// printList describes every scenario, lock and fault. The list is many screens long, so it ends
// with the scenarios that a new user should try first.
func printList(w io.Writer) {
	const indent, nameColumn = "      ", "  %-22s "
	fmt.Fprintln(w, "Scenarios")
	for _, s := range scenarios.Listed() {
		fmt.Fprintf(w, "  %s\n", s.Name)
		printWrapped(w, indent, s.About)
		printWrapped(w, indent+"source: ", s.Source)
		printWrapped(w, indent+"locks: ", suite.LocksOf(s))
	}
	fmt.Fprintln(w, "\nLocks")
	for _, s := range schemes.All() {
		printWrapped(w, fmt.Sprintf(nameColumn, s.Name), s.About)
	}
	fmt.Fprintln(w, "\nFaults in the simulation")
	for _, f := range sim.AllFaults() {
		printWrapped(w, fmt.Sprintf(nameColumn, f.Name), f.About)
	}
	fmt.Fprintln(w, "\nStart with the scenarios in the README's table:")
	var names []string
	for _, s := range scenarios.Listed()[:tableScenarios] {
		names = append(names, s.Name)
	}
	printWrapped(w, "  ", strings.Join(names, ", "))
}

// printWrapped prints prefix and text within listWidth, with a hanging indent as wide as prefix.
func printWrapped(w io.Writer, prefix, text string) {
	line := prefix
	for i, word := range strings.Fields(text) {
		switch {
		case i == 0:
			line += word
		case len(line)+1+len(word) <= listWidth:
			line += " " + word
		default:
			fmt.Fprintln(w, line)
			line = strings.Repeat(" ", len(prefix)) + word
		}
	}
	fmt.Fprintln(w, line)
}
