//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/chaos/odds"
	"github.com/quorumlock/quorumlock/chaos/report"
	"github.com/quorumlock/quorumlock/chaos/suite"
)

// numberFlags has the texts of the flags for the table, by their names.
type numberFlags map[string]*string

func addNumberFlags(cmd *cobra.Command) numberFlags {
	flags := numberFlags{}
	for _, f := range odds.Fields() {
		flags[f.Key] = cmd.Flags().String(f.Key, f.Default, "for the table: "+f.Help)
	}
	return flags
}

func (flags numberFlags) parse() (odds.Numbers, error) {
	values := map[string]string{}
	for key, text := range flags {
		values[key] = *text
	}
	return odds.Parse(values)
}

func oddsCommand() *cobra.Command {
	var pauses time.Duration
	cmd := &cobra.Command{
		Use:   "odds",
		Short: "Compare one Redis, Sentinel, and three, five and six masters for your numbers, in seconds",
		Long: `Print the chance of two holders after each fault, the time without a lock, the costs, and the advice that
follows from them. The real client plays the runs in a simulation, so the command needs no server.

If you say how often faults happen, it also prints the incidents per year, and how they change with the lease.`,
		Example: `  chaos odds --lease 30s --work 2s --rate 6/min --round-trip 2ms
  chaos odds --lease 5min --work 1h --rate 1/day --clients 3
  chaos odds --restarts-per-year 4 --cuts-per-year 1 --pauses-per-year 0.5`,
		Args: cobra.NoArgs,
	}
	flags := addNumberFlags(cmd)
	cmd.Flags().DurationVar(&pauses, "pauses", 0, "also measure the pauses of an idle process for this long, and then of one that fills all CPUs")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		ctx, w := cmd.Context(), cmd.OutOrStdout()
		numbers, err := flags.parse()
		if err = errors.Join(err, checkPauses(pauses)); err != nil {
			return err
		}
		var results report.Results
		if results.Table, err = suite.ComputeTable(ctx, w, numbers); err != nil {
			return err
		}
		if pauses > 0 {
			results.Pauses = live.MeasurePauses(ctx, pauses)
		}
		return errors.Join(context.Cause(ctx), results.TerminalOdds(w))
	}
	return cmd
}

func checkPauses(d time.Duration) error {
	if d < 0 {
		return fmt.Errorf("pauses for %v: want a positive time", d)
	}
	return nil
}
