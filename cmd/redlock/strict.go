package main

//lint:file-ignore SA1019 This file implements the deprecated strict mode.

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorumlock/quorumlock/redlock"
)

// addStrict adds --strict as a hidden flag. It is not marked as deprecated, because that would
// print a warning on every run, which cron would email.
func (f *masterFlags) addStrict(cmd *cobra.Command) {
	if !f.strict { // init is always strict
		cmd.Flags().BoolVar(&f.strict, "strict", false,
			"count only masters marked by redlock init (deprecated: use --rejoin-delay)")
		cmd.Flags().MarkHidden("strict")
	}
}

func (f *masterFlags) withStrict(opts []redlock.Option) []redlock.Option {
	if f.strict {
		return append(opts, redlock.WithStrict())
	}
	return opts
}

func initCommand(env []string) *cobra.Command {
	masters := masterFlags{env: env, strict: true}
	var setup redlock.Initialization
	cmd := &cobra.Command{
		Use:   "init --longest-ttl DURATION [flags]",
		Short: "Write the markers that --strict requires (deprecated: use --rejoin-delay)",
		Long: `Deprecated: use --rejoin-delay, which needs no operator. It covers restarts, but not FLUSHALL.

With --strict, a master counts only if it has a marker, and a master that loses its data also loses
its marker. init waits out the longest lease and then writes the missing markers. Tokens issued
afterward are larger than all earlier ones. It is safe to run init again.

A majority of the masters must already have a marker. Otherwise use --first, which requires every
master to reply and reads all their counters. In that case, new tokens exceed any that all masters
have lost only if the masters' clocks are correct.

Exit status:
    0  every master has its marker
   64  usage error
   69  some masters have no marker
   78  a Sentinel was given without master_name
  128+ terminated by a signal (128 plus the signal number)`,
		Example: `  redlock init --first --longest-ttl 30s   # for new masters
  redlock init --longest-ttl 30s           # after a master has lost its data`,
		Hidden: true, // redlock init --help still works; error messages refer to it
		Args:   cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := masters.connectUnchecked(cmd)
			if err != nil {
				return err
			}
			defer c.close()
			locks, err := masters.newClient(c)
			if err != nil {
				return err
			}
			defer locks.Close()
			ctx, stop := signalContext()
			defer stop()
			setup.Tell = func(line string) { fmt.Fprintln(cmd.OutOrStdout(), line) }
			var q *redlock.QuorumError
			err = locks.Initialize(ctx, setup)
			switch {
			case err == nil:
				setup.Tell("all masters have a marker")
			case ctx.Err() != nil:
				return context.Cause(ctx)
			case errors.As(err, &q):
				return exitError{exitNoQuorum, errors.New(describeMarkers(q, len(c), setup.First))}
			}
			return err
		},
	}
	cmd.Flags().DurationVar(&setup.LongestTTL, "longest-ttl", 0, "the longest lease used by any client of these masters")
	cmd.Flags().BoolVar(&setup.First, "first", false, "proceed even if fewer than a majority of the masters have a marker")
	cmd.MarkFlagRequired("longest-ttl")
	masters.addTo(cmd)
	return cmd
}

// describeMarkers returns the error message for an init that left some masters without a marker.
func describeMarkers(q *redlock.QuorumError, n int, first bool) string {
	text := fmt.Sprintf("%d of %d masters have a marker; run redlock init again once this is fixed:", q.Won, n)
	if majority := n/2 + 1; !first && q.Won < majority {
		text = fmt.Sprintf("nothing was changed: %d of %d masters have a marker (need %d); "+
			"use --first if the masters are new, or if their data cannot be restored:", q.Won, n, majority)
	}
	return strings.Join(append([]string{text}, q.Reasons()...), "\n  ")
}
