package main

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

func TestRunAndLeadNeverLetSetsidHideAFailure(t *testing.T) {
	const failed = 3
	path, err := exec.LookPath("setsid")
	if err != nil {
		testenv.Missing(t, "setsid is not installed")
	}
	env := startMasters(t, 1).env()

	wantStatus := map[string]int{
		"setsid":        exitUsage,
		path:            exitUsage,
		"setsid --":     exitUsage,
		"setsid -f":     exitUsage,
		"setsid --fork": exitUsage,

		"setsid --wait":        failed,
		"setsid -w":            failed,
		"setsid -fw":           failed,
		"setsid --fork --wait": failed,
		"nice setsid -w --":    failed,

		"env setsid":           failed,
		"nice -n 5 setsid -f":  failed,
		"timeout 100 setsid":   failed,
		"setsid --wait setsid": failed,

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

// Without --mount-proc, /proc shows the process IDs of the outer namespace.
func TestRunFindsSetsidInTheProcOfAnOuterNamespace(t *testing.T) {
	t.Parallel()
	container := []string{"unshare", "--pid", "--fork", "--kill-child"}
	c := startMasters(t, 1)
	needRoot(t, container...)

	p := startRedlockWith(t, under(container...), c.env(), "run", "--key", "k", longTTL, "sh", "-c", "exec setsid false")

	p.wait().assertExit(t, 1)
}
