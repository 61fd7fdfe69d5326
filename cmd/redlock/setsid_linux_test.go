package main

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestRunAndLeadNeverLetSetsidHideAFailure(t *testing.T) {
	const failed = 3
	path, err := exec.LookPath("setsid")
	if err != nil {
		testenv.Missing(t, "setsid is not installed")
	}
	env := startMasters(t, 1).env()

	wantStatus := map[string]int{
		"setsid":                                 exitUsage,
		path:                                     exitUsage,
		"setsid --":                              exitUsage,
		"setsid -f":                              exitUsage,
		"setsid --fork":                          exitUsage,
		"setsid --wait setsid":                   exitUsage,
		"nohup setsid":                           exitUsage,
		"nice -n 5 setsid":                       exitUsage,
		"nice -5 ionice -c3 setsid":              exitUsage,
		"env -u NAME A=b nice setsid":            exitUsage,
		"env --unset=NAME - /usr/bin/env setsid": exitUsage,
		"stdbuf -oL -e 0 setsid":                 exitUsage,
		"taskset -c 0 setsid":                    exitUsage,
		"chrt -b 0 setsid":                       exitUsage,

		"setsid --wait":        failed,
		"setsid -w":            failed,
		"setsid -fw":           failed,
		"setsid --fork --wait": failed,
		"nice setsid -w --":    failed,
		"env -u setsid":        failed, // the name of a variable

		"--leave-daemons setsid": 0, // asks for a daemon
	}
	for prefix, want := range wantStatus {
		for _, subcommand := range []string{"run", "lead"} {
			t.Run(subcommand+" "+prefix, func(t *testing.T) {
				// The job's own arguments must not count as options of setsid.
				job := []string{"/bin/sh", "-c", "exit 3", "-w", "--wait", "setsid", "true"}

				got := execute(env, slices.Concat([]string{subcommand, "--key=k"}, strings.Fields(prefix), job)...)

				got.assertExit(t, want)
				assertContainsIf(t, want == exitUsage, got.stderr, "setsid --wait")
			})
		}
	}
}
