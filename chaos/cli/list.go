//go:build unix

package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorumlock/quorumlock/chaos/internal/overview"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
	"github.com/quorumlock/quorumlock/chaos/internal/suite"
)

func listCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "list [NAME]",
		Short:   "List the scenarios, locks and faults, or describe one",
		Example: "  chaos list\n  chaos list gc-pause",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				return describe(cmd.OutOrStdout(), args[0])
			}
			printList(cmd.OutOrStdout())
			return nil
		},
	}
}

const listWidth = 80

// An item is something that chaos list names.
type item struct {
	section, name string
	details       []string
}

func items() (all []item) {
	for _, s := range scenarios.Listed() {
		section := "Scenarios"
		if s.Rule {
			section = "Rules, which every correct lock passes"
		}
		all = append(all, item{section, s.Name, []string{s.About, "source: " + s.Source, "locks: " + suite.LocksOf(s)}})
	}
	for _, s := range schemes.All() {
		all = append(all, item{"Locks", s.Name, []string{s.About}})
	}
	for _, f := range sim.AllFaults() {
		all = append(all, item{"Faults in the simulation", f.Name, []string{f.About}})
	}
	return all
}

// printList prints the scenarios that a new user should try first, and then the name of every item.
func printList(w io.Writer) {
	fmt.Fprintln(w, "Start with the scenarios of the README's table:")
	for _, row := range overview.Rows() {
		fmt.Fprintf(w, "  %-22s %s\n", row.Scenario, row.Label)
	}
	var sections []string
	names := map[string][]string{}
	for _, it := range items() {
		sections = append(sections, it.section)
		names[it.section] = append(names[it.section], it.name)
	}
	for _, section := range slices.Compact(sections) {
		fmt.Fprintf(w, "\n%s:\n", section)
		printWrapped(w, "  ", strings.Join(names[section], ", "))
	}
	fmt.Fprintln(w, "\nFor the details of one, add its name, as in: chaos list gc-pause")
}

// describe prints the details of each item with the given name. A scenario and a fault can share one.
func describe(w io.Writer, name string) error {
	named := slices.DeleteFunc(items(), func(it item) bool { return it.name != name })
	if len(named) == 0 {
		return fmt.Errorf("no scenario, lock or fault is named %q; chaos list shows their names", name)
	}
	for _, it := range named {
		fmt.Fprintf(w, "%s: %s\n", it.section, it.name)
		for _, text := range it.details {
			printWrapped(w, "  ", text)
		}
	}
	return nil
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
