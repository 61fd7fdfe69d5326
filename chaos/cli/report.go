//go:build unix

package cli

import (
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/internal/servers/cmdline"
)

func reportCommand() *cobra.Command {
	var html string
	var matrix, tables, claims, picture bool
	cmd := &cobra.Command{
		Use:   "report RESULTS.JSON",
		Short: "Print RESULTS.md or a documentation page from a results.json, or write the HTML report",
		Long: `Print RESULTS.md or a documentation page from a results.json, or write the HTML report.
RESULTS.md, --matrix and --claims need the results of chaos run --all.`,
		Example: `  chaos report out/results.json > RESULTS.md
  chaos report out/results.json --matrix > docs/results/tables.md
  chaos report out/results.json --claims > docs/results/claims.md
  chaos report out/results.json --picture > docs/results/timeline.svg
  chaos report out/comparison/results.json > docs/results/comparison.md
  chaos report out/results.json --tables
  chaos report out/results.json --html report.html`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := report.Load(args[0])
			if err != nil {
				return err
			}
			if picture {
				return printPicture(cmd, args[0])
			}
			warnIfIncomplete(cmd.ErrOrStderr(), args[0], r.Shards)
			if html == "" && r.Meta.Partial != "" {
				return fmt.Errorf("%s is not from a complete run (%s). The page needs a complete run of %s",
					args[0], r.Meta.Partial, cmdline.Suggest("run", cmdline.All))
			}
			if html == "" && !tables && r.Meta.Short {
				return fmt.Errorf("%s is from a short run, which lacks results for this page. Run this first: %s",
					args[0], cmdline.Suggest("run", cmdline.All))
			}
			if err := addComparison(&r, filepath.Dir(args[0])); err != nil {
				return err
			}
			switch w := cmd.OutOrStdout(); {
			case matrix:
				return r.Matrix(w)
			case tables:
				return r.Tables(w)
			case claims:
				return r.Claims(w)
			case html == "":
				return r.Markdown(w)
			}
			stories, err := storiesOf(args[0])
			if err != nil {
				return err
			}
			ranAll := !r.Meta.Short && r.Meta.Partial == "" && len(r.Locks) == 0
			return saveReport(cmd.Context(), cmd.ErrOrStderr(), html, r, stories, ranAll)
		},
	}
	cmd.Flags().StringVar(&html, "html", "", "write the HTML report to this file instead")
	cmd.Flags().BoolVar(&matrix, "matrix", false, "print one matrix of the simulated faults and the main locks instead")
	cmd.Flags().BoolVar(&tables, "tables", false, "print the full tables instead")
	cmd.Flags().BoolVar(&claims, "claims", false,
		"print the run's evidence on each of Kleppmann's and antirez's claims instead")
	cmd.Flags().BoolVar(&picture, "picture", false, "print the timeline of the gc-pause scenario as SVG instead")
	cmd.MarkFlagsMutuallyExclusive("html", "matrix", "tables", "claims", "picture")
	return cmd
}

func printPicture(cmd *cobra.Command, results string) error {
	stories, err := storiesOf(results)
	if err != nil {
		return err
	}
	return report.Picture(cmd.OutOrStdout(), stories)
}
