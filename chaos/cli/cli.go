//go:build unix

// Package cli is the chaos command. It stands here because cmd/chaos cannot import chaos/internal.
package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/redis/go-redis/v9/logging"
	"github.com/spf13/cobra"

	"github.com/quorumlock/quorumlock/chaos/internal/live/agent"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/chaos/internal/suite/progress"
	"github.com/quorumlock/quorumlock/internal/masterlist"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// Exit statuses. The first three describe the locks under test; the last means that the harness
// itself failed.
const (
	asExpected   = 0
	unexpected   = 1
	inconclusive = 2
	failed       = 3
)

// A status is an error that carries only an exit status. The command has already printed the
// reason.
type status int

func (s status) Error() string { return fmt.Sprintf("exit status %d", int(s)) }

// Main runs the command with the arguments of the process, and exits.
func Main() {
	// The harness kills masters on purpose, and go-redis would log every failed connection.
	logging.Disable()
	agent.RunClientIfChild()
	os.Exit(run(os.Args[1:]))
}

// run executes the command line and returns the exit status.
func run(args []string) int {
	terminationSignals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // respect nohup
		terminationSignals = append(terminationSignals, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(context.Background(), terminationSignals...)
	defer stop()
	ctx, out := watchOutput(ctx, os.Stdout)
	root := rootCommand()
	root.SetArgs(masterlist.RedactForCobra(args))
	root.SetOut(out)
	cmd, err := root.ExecuteContextC(ctx)
	var s status
	switch {
	case err == nil:
		return asExpected
	case errors.As(err, &s):
		return int(s)
	}
	var plan string // kept in the error, unless it starts like a URL without a scheme
	first, _, _ := strings.Cut(strings.TrimSpace(cmd.Flags().Arg(0)), " ")
	if strings.HasSuffix(cmd.Use, "[PLAN]") && !strings.ContainsAny(first, ":=") {
		plan = cmd.Flags().Arg(0)
	}
	fmt.Fprintln(os.Stderr, "chaos:", report.Printable(redact(err.Error(), args, plan)))
	return failed
}

// redact removes passwords from an error. It works line by line, because [transport.Redact] drops
// everything after a server's echo of a command, and the last line may be a verdict.
func redact(text string, args []string, plans ...string) string {
	lines := strings.Split(masterlist.RedactArguments(text, args, plans...), "\n")
	for i, line := range lines {
		lines[i] = transport.Redact(line)
	}
	return strings.Join(lines, "\n")
}

// rootCommand returns the chaos command with all its subcommands.
func rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "chaos",
		Short: "Show where Redis locks break, and that fencing tokens protect the data",
		Long: `Show where each kind of Redis lock breaks, and that fencing tokens protect the data.

Exit status:
  0  all results are as expected
  1  a lock broke unexpectedly, or survived a fault that should break it
  2  a run was inconclusive: it did not reach the state it was meant to test
  3  the harness failed, was interrupted, or was given invalid arguments`,
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return fmt.Errorf("%w\n%s --help lists the flags", err, cmd.CommandPath())
	})
	common := &cobra.Group{ID: "usual", Title: "Common Commands:"}
	root.AddGroup(common)
	for _, cmd := range []*cobra.Command{runCommand(), oddsCommand(), playCommand(), replayCommand(), listCommand()} {
		cmd.GroupID = common.ID
		root.AddCommand(cmd)
	}
	root.AddCommand(spotcheckCommand(), soakCommand(), searchCommand(), mergeCommand(), reportCommand())
	return root
}

// An output wraps the command's standard output. If the reader goes away, as in `make chaos |
// head`, the run is canceled and gets to clean up instead of being killed by SIGPIPE.
type output struct {
	file   *os.File
	cancel context.CancelCauseFunc
}

// watchOutput wraps file and returns a context that is canceled when a write to it fails.
func watchOutput(ctx context.Context, file *os.File) (context.Context, output) {
	signal.Ignore(syscall.SIGPIPE)
	ctx, cancel := context.WithCancelCause(ctx)
	return ctx, output{file, cancel}
}

// Write writes p with its control characters replaced, since they may come from a lock program or a
// server. Only the progress bar is allowed to control the terminal.
func (o output) Write(p []byte) (int, error) {
	text, isBar := strings.CutPrefix(string(p), progress.InPlace)
	text = report.Printable(text)
	if isBar {
		text = progress.InPlace + text
	}
	if _, err := o.file.WriteString(text); err != nil {
		o.cancel(err)
		return 0, err
	}
	return len(p), nil
}

// Stat lets [progress.OnTerminal] detect a terminal behind the wrapper.
func (o output) Stat() (os.FileInfo, error) { return o.file.Stat() }
