//go:build unix

package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/quorumlock/quorumlock/chaos/internal/nodes"
	"github.com/quorumlock/quorumlock/chaos/internal/odds"
	"github.com/quorumlock/quorumlock/chaos/internal/odds/spotcheck"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/docker"
	"github.com/quorumlock/quorumlock/internal/servers/masters/probe"
)

func spotcheckCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "spotcheck",
		Short: "Check six of the odds formulas against real servers (a few minutes)",
		Long: `Run jobs under many lock names on real Redis servers, inject faults, and count the locks that had
two holders. Compare each fraction with what the formula predicts for the same numbers. The exit
status is 1 if a guarantee is violated, or if a formula is three times too low or ten times too
high.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			ctx, w := cmd.Context(), cmd.OutOrStdout()
			pool, err := nodes.Open(ctx, w, "auto", []masters.Kind{masters.Process, docker.Kind}, false, nil)
			if err != nil {
				return fmt.Errorf("a spot check needs real servers: %w", err)
			}
			defer func() { err = errors.Join(err, pool.Close()) }()
			fixedClock := probe.Clock(ctx, pool.Pool)
			fmt.Fprintf(w, "numbers: %s\n\n| jobs | lock | fault | formula | real servers | verdict |\n| --- | --- | --- | --- | --- | --- |\n",
				spotcheck.Address)
			var verdict error
			for _, c := range spotcheck.Cases() {
				// A case that cannot be measured still gets a row, so err is checked below.
				r, err := c.Check(ctx, pool.Pool)
				fault := c.Fault.String()
				if r.Restart > 0 {
					fault += ", back after " + odds.Duration(r.Restart)
				}
				cell := fmt.Sprintf("| `%s` | %s | %s |", c.Jobs, c.Row.Name, fault)
				formula := fmt.Sprintf("%s %%", odds.Count(100*r.Formula.Chance))
				if r.Formula.Basis == odds.Guarantee {
					formula = "never"
				}
				switch {
				case err != nil && fixedClock != nil && c.Fault == odds.ClockJump && ctx.Err() == nil:
					fmt.Fprintf(w, "%s | not measured: %v | |\n", cell, fixedClock)
				case errors.Is(err, masters.ErrUnsupported):
					fmt.Fprintf(w, "%s | not measured: %s | |\n", cell, masters.Reason(err))
				case err != nil:
					return err
				case r.Agrees():
					fmt.Fprintf(w, "%s %s | %v | agree |\n", cell, formula, r.Real)
				default:
					fmt.Fprintf(w, "%s %s | %v | DO NOT AGREE |\n", cell, formula, r.Real)
					verdict = status(unexpected)
				}
			}
			return verdict
		},
	}
}
