//go:build unix

package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/quorumlock/quorumlock/chaos/internal/live"
	"github.com/quorumlock/quorumlock/chaos/internal/odds"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/chaos/internal/suite/progress"
)

// numberFlags holds the flags from which the advice and its table are computed.
type numberFlags struct{ *pflag.FlagSet }

func addNumberFlags(cmd *cobra.Command) numberFlags {
	flags := pflag.NewFlagSet("numbers", pflag.ContinueOnError)
	flags.SortFlags = false // keep the order of odds.Fields: questions first, rare faults last
	flags.String(odds.PresetKey, "",
		"for the advice: a typical workload, which other flags can override: "+odds.Describe(odds.Presets()))
	for _, f := range odds.Fields() {
		help := f.Help
		if choices := f.Choices(); choices != nil {
			help += ": " + odds.Describe(choices)
		}
		flags.String(f.Key, f.Default, "for the advice: "+help)
	}
	cmd.Flags().AddFlagSet(flags)
	return numberFlags{flags}
}

// hideFromHelp replaces the flags in cmd's help with a line that points to chaos odds. It marks them
// as hidden only when the help is printed, because the shell does not complete a hidden flag.
func (flags numberFlags) hideFromHelp(cmd *cobra.Command) {
	cmd.SetUsageTemplate(cmd.UsageTemplate() +
		"\nThe flags for the advice, such as --lease and --rate, also work here. chaos odds --help lists them.\n")
	printUsage := cmd.UsageFunc()
	cmd.SetUsageFunc(func(cmd *cobra.Command) error {
		flags.VisitAll(func(f *pflag.Flag) { f.Hidden = true })
		return printUsage(cmd)
	})
}

// parse converts the flags to [odds.Numbers]. It ignores flags that were not set, because their
// defaults would override a preset.
func (flags numberFlags) parse() (odds.Numbers, error) {
	values := map[string]string{}
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Changed {
			values[f.Name] = f.Value.String()
		}
	})
	return odds.Parse(values)
}

func oddsCommand() *cobra.Command {
	var pauses time.Duration
	var simulate bool
	cmd := &cobra.Command{
		Use:   "odds",
		Short: "Recommend a lock for your requirements and workload",
		Long: `Recommend a lock and its settings, and print a table of how often a job runs twice with one Redis,
Sentinel and Redlock. The advice depends on your answers to two questions, --data and --go-on. With
--cost, it also weighs double runs against the cost of servers. The figures come from guarantees and
formulas, so no server is needed.

With --simulate, each figure is also checked against the real client in a simulation. The exit
status is 1 if a formula underestimates the risk.`,
		Example: `  chaos odds --preset cron --data no --go-on no
  chaos odds --lease 30s --work 2s --rate 6/min --names 500 --data yes --go-on yes
  chaos odds --preset leader --simulate
  chaos odds --restarts-per-year 4 --cuts-per-year 1 --pauses-per-year 0.5`,
		Args: cobra.NoArgs,
	}
	cmd.Flags().SortFlags = false
	flags := addNumberFlags(cmd)
	cmd.Flags().DurationVar(&pauses, "pauses", 0,
		"also measure pauses for this long, first in an idle process and then in one that saturates all CPUs")
	cmd.Flags().BoolVar(&simulate, "simulate", false,
		"also check each formula against the real client in a simulation, for your numbers")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		ctx, w := cmd.Context(), cmd.OutOrStdout()
		numbers, err := flags.parse()
		if err = errors.Join(err, checkPauses(pauses)); err != nil {
			return err
		}
		results := report.Results{Table: new(odds.Compute(numbers))}
		if pauses > 0 {
			results.Pauses = live.MeasurePauses(ctx, pauses)
		}
		if simulate {
			return checkFormulas(ctx, w, results)
		}
		return errors.Join(context.Cause(ctx), results.TerminalOdds(w))
	}
	return cmd
}

func checkPauses(d time.Duration) error {
	if d < 0 {
		return fmt.Errorf("--pauses must be a positive duration, not %v", d)
	}
	return nil
}

// checkFormulas prints the advice, compares each formula with a simulation, and prints whether the
// formulas hold.
func checkFormulas(ctx context.Context, w io.Writer, results report.Results) error {
	if err := results.TerminalOdds(w); err != nil {
		return err
	}
	numbers := results.Table.Numbers
	stop := progress.Start(w, func(took time.Duration) string {
		return fmt.Sprintf("simulating: %v so far", took.Round(time.Second))
	})
	checks, err := odds.Simulate(ctx, numbers)
	stop()
	if err == nil {
		err = report.TerminalGrid(w, numbers.Compare(checks))
	}
	if err != nil {
		return err
	}
	if slices.ContainsFunc(checks, func(c odds.Check) bool { return !c.Agrees }) {
		fmt.Fprintln(w, "A formula marked TOO LOW underestimates the simulated risk, so do not rely on it.")
		return status(unexpected)
	}
	fmt.Fprintln(w, "The simulation did not show any formula to be too low.")
	return nil
}
