//go:build unix

// Command chaos shows where each kind of Redis lock breaks, and that fencing tokens protect the data. It uses real masters and client
// processes.
package main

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

	"github.com/quorumlock/quorumlock/chaos/live/agent"
	"github.com/quorumlock/quorumlock/chaos/report"
	"github.com/quorumlock/quorumlock/chaos/suite/progress"
)

// The exit statuses. The last one is about the harness, and the others are about the locks.
const (
	asExpected   = 0
	unexpected   = 1
	inconclusive = 2
	failed       = 3
)

// status is an error that has only an exit status. The command has printed the reason.
type status int

func (s status) Error() string { return fmt.Sprintf("exit status %d", int(s)) }

func main() {
	logging.Disable() // go-redis logs every failed connection, and the harness kills masters on purpose
	agent.RunClientIfChild()
	os.Exit(run(os.Args[1:]))
}

func run(args []string) int {
	ending := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // as nohup has it
		ending = append(ending, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(context.Background(), ending...)
	defer stop()
	ctx, out := watchOutput(ctx, os.Stdout)
	root := rootCommand()
	root.SetArgs(args)
	root.SetOut(out)
	err := root.ExecuteContext(ctx)
	var s status
	switch {
	case err == nil:
		return asExpected
	case errors.As(err, &s):
		return int(s)
	}
	fmt.Fprintln(os.Stderr, "chaos:", report.Printable(err.Error()))
	return failed
}

// rootCommand returns the command chaos with all its subcommands.
func rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "chaos",
		Short: "Show where Redis locks break, and that fencing tokens protect the data",
		Long: `Show where each kind of Redis lock breaks, and that fencing tokens protect the data.

Exit status:
  0  all results are as expected
  1  a lock broke where it must hold, or held where it must break
  2  a run was inconclusive: it did not reach the state that it tests
  3  the harness failed, was interrupted, or got wrong arguments`,
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	usual := &cobra.Group{ID: "usual", Title: "Usual Commands:"}
	root.AddGroup(usual)
	for _, cmd := range []*cobra.Command{runCommand(), oddsCommand(), playCommand(), replayCommand(), listCommand()} {
		cmd.GroupID = usual.ID
		root.AddCommand(cmd)
	}
	root.AddCommand(spotcheckCommand(), soakCommand(), searchCommand(), mergeCommand(), reportCommand())
	return root
}

// output is the output of a run. When its reader has gone, as in `make chaos | head`, the run ends and cleans up. Without this, SIGPIPE
// would kill the program at once.
type output struct {
	file *os.File
	lost context.CancelCauseFunc
}

// watchOutput returns a context that ends when a write to the output fails.
func watchOutput(ctx context.Context, file *os.File) (context.Context, output) {
	signal.Ignore(syscall.SIGPIPE)
	ctx, lost := context.WithCancelCause(ctx)
	return ctx, output{file, lost}
}

// Write replaces control characters, which may come from a lock program or a server. Only the progress bar controls the terminal.
func (o output) Write(p []byte) (int, error) {
	text, isBar := strings.CutPrefix(string(p), progress.InPlace)
	text = report.Printable(text)
	if isBar {
		text = progress.InPlace + text
	}
	if _, err := o.file.WriteString(text); err != nil {
		o.lost(err)
		return 0, err
	}
	return len(p), nil
}

func (o output) Stat() (os.FileInfo, error) { return o.file.Stat() }
