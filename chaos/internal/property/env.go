//go:build unix

package property

// This file defines the Env, and what happens before the first test and after the last.

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/internal/property/evidence"
	"github.com/quorumlock/quorumlock/chaos/internal/property/execute"
)

// An Env is what the properties of one test binary share. TestMain builds it. The properties run
// one after another, so only OpenServers and the Executor are safe for concurrent use.
type Env struct {
	execute.Executor
	Flags  Flags
	Report *evidence.Report

	servers    servers
	serverRuns []execute.Run                    // all runs on real servers, for the summary
	samples    map[execute.System][]execute.Run // the results of RunSampleOnServers
}

// NewEnv returns an Env that has not opened its servers yet.
func NewEnv(flags Flags, hooks execute.Hooks) *Env {
	executor := execute.NewExecutor(hooks)
	return &Env{
		Executor: executor,
		Flags:    flags,
		Report:   evidence.NewReport(executor, flags.ReproduceCommand()),
		samples:  map[execute.System][]execute.Run{},
	}
}

// RunTests runs the tests, saves the summary and stops the servers. It returns the exit status.
func (env *Env) RunTests(m *testing.M) (status int) {
	if env.IncludesSlowServerRuns() { // name the masters before the first property
		if _, err := env.OpenServers(); err != nil {
			fmt.Println(errors.Join(err, env.servers.close()))
			return 2
		}
	}

	status = m.Run()

	fmt.Print(evidence.RetrySummary(env.serverRuns))
	if err := env.saveSummary(); err != nil {
		fmt.Println("cannot save the summary:", err)
		status = 1
	}
	if err := env.servers.close(); err != nil {
		fmt.Println("cannot stop the masters:", err)
		status = 1
	}
	return status
}

// IncludesSlowServerRuns reports whether the properties make all their runs on real servers, which
// takes a minute. The flag -scripts asks for that, and make properties sets it. Otherwise the
// servers run only the shrunk counterexamples for Kleppmann's four faults.
func (env *Env) IncludesSlowServerRuns() bool { return env.Flags.Scripts > 0 }

// saveSummary writes the file that -summary names, if any.
func (env *Env) saveSummary() error {
	if env.Flags.Summary == "" {
		return nil
	}
	return os.WriteFile(env.Flags.Summary, []byte(env.Report.Markdown(env.serverRuns)), 0o644)
}
