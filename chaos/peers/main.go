//go:build unix

// Command peers runs locks from other libraries and systems. It benchmarks them against quorumlock
// and lets the chaos harness run its scenarios on them.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9/logging"
	"github.com/spf13/cobra"

	"github.com/quorumlock/quorumlock/chaos/peers/internal/bench"
	"github.com/quorumlock/quorumlock/chaos/peers/internal/locks"
	"github.com/quorumlock/quorumlock/chaos/peers/internal/servers"
)

func main() {
	logging.Disable() // the problems that go-redis logs are also returned as errors
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	root := &cobra.Command{
		Use:           "peers",
		Short:         "Run locks from other libraries and systems to compare them with quorumlock",
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	root.AddCommand(
		benchCommand(),
		contendCommand(),
		workerCommand(),
		relayCommand(),
		listCommand(),
		lockCommand(),
		serveCommand(),
	)
	if err := root.ExecuteContext(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

func benchCommand() *cobra.Command {
	var s bench.Settings
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Benchmark quorumlock against redsync, redislock, rueidislock and etcd",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if s.Peers, err = os.Executable(); err != nil {
				return err
			}
			return bench.Compare(cmd.Context(), s, cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	cmd.Flags().IntVar(&s.Rounds, "rounds", 3, "how many times each contender runs; the tables show medians")
	cmd.Flags().DurationVar(&s.Interval, "interval", 500*time.Millisecond, "how long a contender runs in each round")
	cmd.Flags().StringVar(&s.Redlock, "redlock", "", "path to the redlock binary, to measure its startup time")
	return cmd
}

func contendCommand() *cobra.Command {
	var s bench.Settings
	var sizes []int
	cmd := &cobra.Command{
		Use:   "contend",
		Short: "Compare quorumlock with redsync when many processes compete for one lock",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if s.Peers, err = os.Executable(); err != nil {
				return err
			}
			return bench.CompareProcesses(cmd.Context(), s, sizes, cmd.OutOrStdout())
		},
	}
	cmd.Flags().IntVar(&s.Rounds, "rounds", 3, "how many times each library runs")
	cmd.Flags().DurationVar(&s.Interval, "interval", 2500*time.Millisecond, "how long a library runs in each round")
	cmd.Flags().IntSliceVar(&sizes, "processes", []int{2, 10, 50}, "the process counts to measure")
	return cmd
}

func workerCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "worker ADDRESS...",
		Hidden: true,
		RunE: func(cmd *cobra.Command, addrs []string) error {
			return bench.Work(cmd.Context(), addrs, cmd.InOrStdin(), cmd.OutOrStdout())
		},
	}
}

func relayCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "relay",
		Hidden: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return bench.Relay(cmd.InOrStdin(), cmd.OutOrStdout())
		},
	}
}

func listCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List the locks, one JSON object per line",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			lines := json.NewEncoder(cmd.OutOrStdout())
			for _, kind := range locks.All() {
				// The lookup fails for Redis, because the harness starts those servers itself.
				if system, err := servers.ByName(kind.Servers); err == nil {
					kind.Measured = system.Measured
					if kind.Version, err = system.Version(); err != nil {
						kind.Unavailable = fmt.Sprintf("%s: %v", system.Name, err)
					}
				}
				if err := lines.Encode(kind); err != nil {
					return err
				}
			}
			return nil
		},
	}
}

func lockCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "lock NAME",
		Short: "Handle the harness's requests for a lock, as JSON lines",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			kind, err := locks.ByName(args[0])
			if err != nil {
				return err
			}
			return locks.Serve(cmd.Context(), kind, cmd.InOrStdin(), cmd.OutOrStdout())
		},
	}
}

func serveCommand() *cobra.Command {
	var c servers.Config
	cmd := &cobra.Command{
		Use:     "serve NAME",
		Short:   "Run one server for a non-Redis lock and report its state as JSON lines",
		Example: "  peers serve etcd --index 0 --dir DIR --client 127.0.0.1:20000 --peers 127.0.0.1:20001,127.0.0.1:20002,127.0.0.1:20003",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			kind, err := servers.ByName(args[0])
			if err != nil {
				return err
			}
			return servers.Serve(cmd.Context(), kind, c, cmd.InOrStdin(), cmd.OutOrStdout())
		},
	}
	f := cmd.Flags()
	f.StringVar(&c.Dir, "dir", "", "an existing folder for the data")
	f.StringVar(&c.Client, "client", "", "the address for clients")
	f.StringSliceVar(&c.Peers, "peers", nil, "the server-to-server addresses of all cluster members")
	f.StringSliceVar(&c.Advertise, "advertise", nil, "for etcd: the addresses of relays in front of --peers")
	f.BoolVar(&c.Defaults, "defaults", false, "keep the system's default timeouts and fsync behavior")
	f.IntVar(&c.Index, "index", 0, "this server's zero-based index in --peers")
	return cmd
}
