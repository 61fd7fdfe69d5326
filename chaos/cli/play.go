//go:build unix

package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"time"

	"github.com/spf13/cobra"

	playground "github.com/quorumlock/quorumlock/chaos/internal/play"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/chaos/internal/suite/progress"
	"github.com/quorumlock/quorumlock/internal/servers/cmdline"
)

// playgroundVar names an environment variable. Setting it to 0 omits the playground from reports.
const playgroundVar = "QUORUMLOCK_PLAYGROUND"

func playCommand() *cobra.Command {
	var out string
	var open bool
	cmd := &cobra.Command{
		Use:   "play [PLAN]",
		Short: "Build the playground and open it in a browser",
		Long: `Write play.html and open it in a browser. The page lets you drag faults into a simulated run and see
whether the lock breaks. Go must be installed, to compile the simulation for the browser.`,
		Example: `  chaos play
  chaos play 'redlock/3 any no-guard counter 2x1x80ms 138 1@write:pause,600ms'`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			path, err := filepath.Abs(filepath.Join(out, "play.html"))
			address := (&url.URL{Scheme: "file", Path: path}).String()
			if err == nil && len(args) > 0 {
				address += playground.PlanAddress(args[0])
				_, err = playground.Open(playground.PlanAddress(args[0]))
			}
			if err != nil {
				return err
			}
			engine, err := buildEngine(cmd.Context(), cmd.OutOrStdout())
			if err != nil {
				return fmt.Errorf("build the playground: %w", err)
			}
			if err := report.SavePlayground(path, engine); err != nil {
				return err
			}
			cmd.Println("Open", address)
			if open {
				openBrowser(address)
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&out, "out", "out", "write play.html to this folder")
	cmd.Flags().BoolVar(&open, "open", true, "open the page if a desktop is available")
	return cmd
}

// openBrowser tries to open address in a browser. Errors are ignored because the command has
// already printed the address.
func openBrowser(address string) {
	if runtime.GOOS == "darwin" {
		exec.Command("open", address).Start()
	} else if os.Getenv("DISPLAY")+os.Getenv("WAYLAND_DISPLAY") != "" {
		exec.Command("xdg-open", address).Start()
	}
}

// buildEngine compiles the playground, reporting progress to w.
func buildEngine(ctx context.Context, w io.Writer) (*playground.Engine, error) {
	defer progress.Start(w, func(took time.Duration) string {
		return fmt.Sprintf("compiling the playground: %v so far", took.Round(time.Second))
	})()
	root, err := source(ctx)
	if err != nil {
		return nil, err
	}
	return playground.Build(ctx, root)
}

// source returns the folder containing this program's source. In order of preference, that is the
// installed module version, the checkout the program was built in, or the current checkout.
func source(ctx context.Context) (string, error) {
	if cmdline.Version() != "" {
		return playground.Source(ctx, cmdline.Module, cmdline.Version())
	}
	_, file, _, _ := runtime.Caller(0)
	if _, err := os.Stat(file); err == nil && filepath.IsAbs(file) {
		return filepath.Join(filepath.Dir(file), "..", ".."), nil
	}
	if root, ok := cmdline.Checkout(); ok {
		return root, nil
	}
	return "", errors.New("the source code was not found; run chaos from a checkout, or install it with go install")
}
