//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"time"

	"github.com/spf13/cobra"

	playground "github.com/quorumlock/quorumlock/chaos/play"
	"github.com/quorumlock/quorumlock/chaos/report"
	"github.com/quorumlock/quorumlock/chaos/suite/cmdline"
)

// playgroundVar is the environment variable that, set to 0, leaves the playground out of reports.
const playgroundVar = "QUORUMLOCK_PLAYGROUND"

func playCommand() *cobra.Command {
	var out string
	var open bool
	cmd := &cobra.Command{
		Use:   "play [PLAN]",
		Short: "Write the playground, and open it in a browser",
		Long: `Write play.html, and open it in a browser. On this page you drag faults into a simulated run, and see
whether the lock holds. The command needs Go, which compiles the simulation for the browser.`,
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
			engine, err := buildEngine(cmd.Context())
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
	cmd.Flags().StringVar(&out, "out", "out", "the folder for play.html")
	cmd.Flags().BoolVar(&open, "open", true, "open the page, if there is a desktop")
	return cmd
}

// openBrowser ignores a failure, because the command has printed the address.
func openBrowser(address string) {
	if runtime.GOOS == "darwin" {
		exec.Command("open", address).Start()
	} else if os.Getenv("DISPLAY")+os.Getenv("WAYLAND_DISPLAY") != "" {
		exec.Command("xdg-open", address).Start()
	}
}

// saveReport writes report.html, with the playground if it can be built. The build needs all cores, so no scenario may run beside it.
func saveReport(ctx context.Context, path string, r report.Results, stories []report.Story) (err error) {
	var engine *playground.Engine
	if os.Getenv(playgroundVar) != "0" {
		if engine, err = buildEngine(ctx); err != nil {
			fmt.Fprintln(os.Stderr, "The report has no playground:", err)
		}
	}
	return report.SaveHTML(path, r, stories, engine)
}

func buildEngine(ctx context.Context) (*playground.Engine, error) {
	root, err := source(ctx)
	if err != nil {
		return nil, err
	}
	slow := time.AfterFunc(8*time.Second, func() { fmt.Fprintln(os.Stderr, "Compiling the playground. The first time takes about a minute.") })
	defer slow.Stop()
	return playground.Build(ctx, root)
}

// source returns the folder with the source of this program: its module's version, the checkout that it was built in, or the present one.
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
	return "", errors.New("it needs Go, and a checkout or a program from go install")
}
