//go:build unix

package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/quorumlock/quorumlock/chaos"
	playground "github.com/quorumlock/quorumlock/chaos/internal/play"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
	"github.com/quorumlock/quorumlock/internal/manual"
	"github.com/quorumlock/quorumlock/internal/servers/cmdline"
)

// replayFlags selects a simulated run by cell in a results file, or by cell and seed. A cell is a
// combination of lock, fault and guard.
type replayFlags struct {
	from, scheme, fault, guard string
	seed                       uint64
}

func replayCommand() *cobra.Command {
	var r replayFlags
	cmd := &cobra.Command{
		Use:   "replay [PLAN]",
		Short: "Print the events of a simulated run",
		Long: `Print the events of a simulated run. There are three ways to select the run:
  - its plan, as printed by chaos search: SCHEME[/MASTERS] FAULT GUARD WORKLOAD CLIENTSxROUNDS[xWORK] SEED, then
    any settings, and the faults as CLIENT@WHEN:FAULT[,MASTER][,DURATION], where WHEN is a step, a time such as 120ms,
    or write, which is just before the first write (see ` + manual.URL("docs/harness/search.md") + `)
  - --from with --scheme, --fault and --guard: the run in a results file that breaks the lock
  - --scheme, --fault, --guard and --seed: the random schedule with that seed

With the setting waits, clients wait in Acquire instead of polling. With for=5s, up to 128 clients (instead of 9) acquire
the lock repeatedly, and their progress is checked. Then lease= sets the lease, rest= limits the time between calls, and
leads calls Lead instead of Do. The faults can then be stall, pause, crash, vanish, reboot and hang, as well as far (sets
a client's latency), absent (delays its request) and stay (delays its release).

With callers=4, four callers share each waiting client, and can form relays.
With the setting bare, clients send their tokens without a holder, so the guard accepts a repeated token.

The setting sentinel gives master A replicas and Sentinels, with down-after= (how long A must be unreachable before
a failover starts; 30s by default), lag= (of replication), wait= (WAIT's timeout) and max-lag= (min-replicas-max-lag).
1@5s:kill,A,1m kills A, and restarts it empty a minute later.
2@5s:isolate,A,1m partitions A and clients 1 and 2 from everything but the resource for a minute.`,
		Example: `  chaos replay 'redlock client-pause no-guard counter 2x1 15 2@7:pause,861ms'
  chaos replay --from out/results.json --scheme redlock --fault client-pause --guard no-guard
  chaos replay --scheme redlock --fault client-pause --guard no-guard --seed 15`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			scheme, plan, err := r.find(args)
			if err != nil {
				return err
			}
			if err := sim.WriteStory(cmd.OutOrStdout(), scheme, plan); err != nil {
				return err
			}
			if note := sim.TokenlessNote(scheme.Name, plan.Guard); note != "" {
				fmt.Fprintln(cmd.OutOrStdout(), note)
			}
			if len(args) == 0 && r.from == "" {
				return nil
			}
			if nearby := sim.NearbyBreak(scheme, plan); nearby != nil {
				cmd.PrintErrf("If this plan broke the lock in another version, the step numbers have since changed. The same faults break it in this version: %s\n",
					cmdline.Suggest("replay", cmdline.Setting("PLAN", nearby.String())))
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.StringVar(&r.from, "from", "", "the results file of a run or search")
	f.StringVar(&r.scheme, "scheme", "", "the lock")
	f.StringVar(&r.fault, "fault", "", "the kind of fault")
	f.StringVar(&r.guard, "guard", "", "the guard: no-guard, writes, reads+writes, cas, mark")
	f.Uint64Var(&r.seed, "seed", 0, "the seed of the schedule")
	return cmd
}

// find returns the scheme and plan of the run that the flags or a plan in args select.
func (r replayFlags) find(args []string) (scheme chaos.Scheme, plan sim.Plan, err error) {
	if len(args) > 0 {
		if r.from != "" || r.scheme != "" || r.fault != "" || r.guard != "" {
			return scheme, plan, errors.New("replay takes either a plan or flags, not both")
		}
		return playground.Parse(args[0])
	}
	if r.scheme == "" || r.fault == "" || r.guard == "" {
		return scheme, plan, errors.New("replay needs a plan, or all of --scheme, --fault and --guard")
	}
	scheme, err1 := schemes.ByName(r.scheme)
	fault, err2 := sim.FaultByName(r.fault)
	guard, err3 := chaos.GuardByName(r.guard)
	if err := errors.Join(err1, err2, err3); err != nil {
		return scheme, plan, err
	}
	if r.from == "" {
		plan = sim.Cell{Scheme: scheme, Fault: fault, Guard: guard}.Draw(r.seed)
		return scheme, plan, plan.Fits(scheme)
	}
	results, err := report.Load(r.from)
	if err != nil {
		return scheme, plan, err
	}
	for _, c := range results.Simulated().Cells {
		if c.Scheme == scheme.Name && c.Fault == fault.Name && c.Guard == guard && c.Plan != "" {
			return playground.Parse(c.Plan)
		}
	}
	search := cmdline.Suggest("search", cmdline.Setting("SCHEME", scheme.Name), cmdline.Setting("FAULT", fault.Name),
		cmdline.Setting("GUARD", string(guard)))
	return scheme, plan, fmt.Errorf("%s has no run in which this lock breaks. To search for one, run: %s",
		r.from, search)
}
