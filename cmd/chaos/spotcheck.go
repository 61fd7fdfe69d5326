//go:build unix

package main

import (
	"errors"
	"fmt"

	"github.com/redis/go-redis/v9/logging"
	"github.com/spf13/cobra"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/odds"
	"github.com/quorumlock/quorumlock/chaos/odds/spotcheck"
)

func spotcheckCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "spotcheck",
		Short: "Measure five cells of the table of chaos odds on real servers, in about three minutes",
		Long: `Run jobs for many locks on redis-server processes, inject faults, and count the locks that had two holders.
Compare each share with the chance that the simulation gives for the same numbers. The exit status is 1 if
two intervals do not overlap.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			ctx, w := cmd.Context(), cmd.OutOrStdout()
			logging.Disable() // go-redis would report each connection that a fault ends
			pool, err := openMasters(ctx, w, masters.Process.String(), false, nil)
			if err != nil {
				return err
			}
			defer func() { err = errors.Join(err, pool.close()) }()
			fmt.Fprintf(w, "numbers: %s\n\n| lock | fault | simulation | real servers | intervals |\n| --- | --- | --- | --- | --- |\n", spotcheck.Address)
			var verdict error
			for _, c := range spotcheck.Cases() {
				r, err := c.Check(ctx, pool.Pool)
				fault := c.Fault.String()
				if r.Restart > 0 {
					fault += ", back after " + odds.Duration(r.Restart)
				}
				switch {
				case errors.Is(err, masters.ErrUnsupported):
					fmt.Fprintf(w, "| %s | %v | | not measured: %s | |\n", c.Row.Name, fault, masters.Reason(err))
				case err != nil:
					return err
				case r.Agrees():
					fmt.Fprintf(w, "| %s | %v | %v | %v | overlap |\n", c.Row.Name, fault, r.Simulated, r.Real)
				default:
					fmt.Fprintf(w, "| %s | %v | %v | %v | DO NOT OVERLAP |\n", c.Row.Name, fault, r.Simulated, r.Real)
					verdict = status(unexpected)
				}
			}
			return verdict
		},
	}
}
