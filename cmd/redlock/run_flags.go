package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/cmd/redlock/internal/job"
	"github.com/quorumlock/quorumlock/redlock"
)

// A waitLimit is the value of --wait: a duration, 0 for a single attempt, or forever.
type waitLimit time.Duration

const forever = waitLimit(redlock.NoLimit)

// Set implements pflag.Value.
func (w *waitLimit) Set(text string) error {
	if strings.EqualFold(text, "forever") {
		*w = forever
		return nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 {
		return errors.New("expected a duration such as 30s, 0 for one attempt, or forever")
	}
	*w = waitLimit(d)
	return nil
}

func (w *waitLimit) String() string {
	if *w == forever {
		return "forever"
	}
	return time.Duration(*w).String()
}

// Type implements pflag.Value.
func (w *waitLimit) Type() string { return "duration" }

func runCommand(env []string) *cobra.Command {
	r := &runner{masters: masterFlags{env: env, acquires: true}, wait: waitLimit(30 * time.Second)}
	cmd := &cobra.Command{
		Use:     "run --key NAME [flags] -- COMMAND [ARGUMENT...]",
		Short:   "Run a command while holding a lock",
		GroupID: commonGroup,
		Long: `Wait for a lock, run a command while holding it, and release it. redlock extends the lease every
third of --ttl until the command exits or --limit is reached. Put pipes, redirections and && in a
script or in bash -o pipefail -c. Otherwise your shell runs them without the lock, even if the
command is skipped.

The command receives the lock name in REDLOCK_KEY and the fencing token in REDLOCK_TOKEN. The token
increases with each run. Send it with everything the command writes, and have the receiver refuse
any token smaller than the largest it has seen. Nothing else protects the data if the command keeps
running after its lock is no longer valid. REDLOCK_MASTERS is removed from the command's
environment, because it may contain passwords.

After a wrong clock and data loss on the masters, two runs can have the same token. REDLOCK_HOLDER
tells them apart, so send it with the token, and have the receiver accept each token only from the
first holder that used it.

With --slots N, up to N commands run at once. Each receives its slot, from 0 to N-1, in
REDLOCK_SLOT. Tokens are ordered only within a slot. With --shared, the command is a reader and
receives REDLOCK_SHARED=1 and no REDLOCK_HOLDER. Many readers can run at once, with the same token,
but never alongside a command without --shared.

With --min-hold, a run that starts within another's hold does not repeat that job: it stops waiting
when the job has finished, and replaces only a holder that crashes or never starts the job. To run
the command on every machine in turn, use --wait forever without --skip-if-held. If the job fails, it
keeps its hold, and a run that the hold keeps out exits with 75, even with --skip-if-held.

A master has no vote for one --ttl after it starts without an append-only file or evicts a key,
because it may have lost locks. If a master is nearly full and has evicted keys before, redlock first
watches it for one --ttl. The first such delay is added to --wait, even to 0, and counts toward
--min-hold.

The command never outlives its lease, as measured by this machine's clock. If the lease cannot be
extended, the command and its child processes are sent SIGTERM when the lease has only --grace left,
and SIGKILL when it expires. If another client holds the lock, they are sent SIGTERM immediately and
SIGKILL within --grace. If redlock itself is killed, they are killed too.

SIGINT, SIGTERM and SIGQUIT are forwarded to the command and its child processes; SIGHUP, SIGUSR1
and SIGUSR2 go only to the command. The lock is released when the last process exits, even if that
process is a daemon. redlock prints a message if the command leaves such a process behind.

With --sigterm-command-only, SIGTERM too is forwarded only to the command, and processes that
outlive the command are then sent SIGTERM once. A lost lock and --limit still terminate them all.

Exit status: the command's status, or 128 plus the number of the signal that killed it. Otherwise:
   64  usage error
   69  too few masters replied, or could vote after a restart or an eviction; with --min-hold also:
       they may have lost the lock of another run, whose job a retry would repeat
   70  internal error
   75  the lock was not granted in time, or another run has done the job within --min-hold; or,
       even with --skip-if-held, the lock is stuck, or is held by a failed job or an enclosing
       redlock; the command was not started
   78  too many masters are unfit, or the master list is invalid (redlock doctor explains why)
   79  the lock was lost, or --limit was reached, before the command exited
   80  the command exited with 80, as redlock read and redlock write do with a stale token;
       this takes precedence over 79
  126  the command cannot be executed
  127  the command was not found
  128+ a signal terminated redlock before the command was started`,
		Example: `  redlock run --key nightly-report --min-hold 30s --skip-if-held --wait 15s --ttl 30s -- ./report.sh    # in each crontab
  redlock run --key deploy --wait forever --ttl 30s -- make deploy
  redlock run --key export --slots 3 -- ./export.sh
  redlock run --key import --masters-file masters -- sh -c 'import "$REDLOCK_TOKEN" "$REDLOCK_HOLDER"'`,
	}
	r.configure(cmd, r.run)
	f := cmd.Flags()
	f.Var(&r.wait, "wait", "how long to wait for the lock; 0 for one attempt, or forever")
	f.BoolVar(&r.skipIfHeld, "skip-if-held", false,
		"if the lock is held, exit silently with status 0, unless it is stuck or\n"+
			"its job has failed; --wait then defaults to 0")
	f.DurationVar(&r.minHold, "min-hold", 0,
		"keep the lock for at least this long, even if the command exits sooner;\n"+
			"to make repeats rare, cover the spread of start times")
	f.DurationVar(&r.limit, "limit", 0,
		"terminate the command once it has held the lock for this long (default no limit)")
	f.DurationVar(&r.stuckAfter, "stuck-after", redlock.DefaultStuckAfter, stuckAfterUsage)
	r.masters.addTo(cmd)
	f.BoolVar(&r.kind.shared, "shared", false, "hold the lock as a reader, together with other readers")
	r.addRareFlags(cmd)
	r.masters.addRejoinDelay(cmd)
	return cmd
}

// configure sets cmd's action and adds the main flags shared by run and lead.
func (r *runner) configure(cmd *cobra.Command, run func(*redlock.Client, <-chan os.Signal) error) {
	cmd.Args = func(_ *cobra.Command, args []string) error {
		if len(args) == 0 {
			return errors.New("no command to run")
		}
		return nil
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !cmd.Flags().Changed("grace") {
			r.grace = r.ttl / 4
		}
		if r.skipIfHeld && !cmd.Flags().Changed("wait") {
			r.wait = 0
		}
		// Printing a message to a closed pipe must not kill redlock.
		signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
		job.CollectOrphans()
		r.cobra = cmd
		r.args = args
		r.clock = clock.System()
		r.startJob = job.Start
		return r.connect(run)
	}
	f := cmd.Flags()
	f.SetInterspersed(false) // flags after the command name belong to the command
	f.StringVar(&r.key, "key", "", "the `NAME` of the lock")
	f.DurationVar(&r.ttl, "ttl", redlock.DefaultTTL, "the lease: how long the lock stays held if its holder dies")
	cmd.MarkFlagRequired("key")
}

// addRareFlags adds the rarely used flags shared by run and lead. Call it after adding the main
// flags, because the help lists flags in the order they were added.
func (r *runner) addRareFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.IntVar(&r.kind.slots, "slots", 1, "let up to `N` commands hold the lock at once")
	f.DurationVar(&r.grace, "grace", 0,
		"time for the command to exit if the lease cannot be extended\n(default a quarter of --ttl)")
	f.StringVar(&r.owner, "owner", "", "the holder's `NAME`, as shown to other clients (default host:pid)")
	f.BoolVar(&r.leaveDaemons, "leave-daemons", false,
		"do not wait for or terminate processes that leave the command's process group")
	f.BoolVar(&r.sigtermCommandOnly, "sigterm-command-only", false,
		"forward SIGTERM only to the command, so that a worker can finish its tasks")
}

// checkFlags validates the flags. It checks --ttl before the flags whose defaults and limits depend
// on it.
func (r *runner) checkFlags() error {
	err := cmp.Or(
		checkKey(r.key),
		checkKeyUnreserved(r.key),
		r.kind.check(),
		r.masters.checkTTL(r.ttl),
		r.masters.checkLease("--min-hold", r.minHold, 0),
	)
	switch {
	case err != nil:
		return err
	case r.grace < 0 || r.grace > r.ttl/2:
		return fmt.Errorf("--grace %v is not between 0 and half of --ttl %v", r.grace, r.ttl)
	case r.kind.shared && r.minHold > 0:
		return errors.New("--shared cannot be used with --min-hold, because a minimum hold does not block other readers")
	case r.stuckAfter < 0:
		return fmt.Errorf("--stuck-after %v is negative", r.stuckAfter)
	case !r.leaveDaemons && detaches(r.args):
		return errors.New("setsid would exit with status 0 at once, even if its program fails; " +
			"the command was not started\n  -> leave setsid out, or write setsid --wait")
	case r.limit < 0:
		return fmt.Errorf("--limit %v is negative", r.limit)
	}
	return checkCovers("--limit", r.limit, "--ttl", r.ttl)
}

// options validates the flags and returns the client options, including the trace hooks that keep
// r's state up to date.
func (r *runner) options() ([]redlock.Option, error) {
	if err := r.checkFlags(); err != nil {
		return nil, err
	}
	r.extended, r.refused = make(chan struct{}, 1), make(chan struct{}, 1)
	trace := &redlock.Trace{
		Granted: func(_ string, token redlock.Token, _ time.Duration) {
			r.lastToken.Store(token)
			r.failed.Store(nil)
		},
		ExtendFailed: func(_ string, err error) { r.extendFailure.Store(&err) },
		Extended: func(string, time.Time) {
			r.extendFailure.Store(nil)
			notify(r.extended)
		},
		Stuck: r.warnOfStuckLock,
		OtherList: func(_ string, err error) {
			r.print("warning: " + err.Error() + "\n  -> " + advice[redlock.FindingOtherList])
		},
		MasterUnfit: func(_ int, err error) {
			r.print("warning: " + err.Error() + "\n  -> this master has no vote; run redlock doctor for details")
		},
		Outage:        ignoreOutage,
		MasterWarning: func(int, error) {}, // doctor reports it, whereas cron would email it after every run
		Refused: func(_ string, err error) {
			r.failed.Store(r.failures().withFailure(err))
			notify(r.refused)
			if routine := r.noteDelay(err); errors.Is(err, redlock.ErrNoQuorum) && r.wait != 0 && !routine {
				r.warnOfMasters(err)
			} else if errors.Is(err, redlock.ErrHeld) {
				r.refusals.Store(0)
				r.mastersWorked.Store(true)
			}
		},
	}
	opts := append(leaseOptions(r.ttl),
		redlock.WithMinHold(r.minHold),
		redlock.WithMaxWait(time.Duration(r.wait)),
		r.kind.option(),
		r.stuckOption(),
		redlock.WithAutoExtend(redlock.NoLimit),
		redlock.WithTrace(trace),
	)
	if r.cobra.Flags().Changed("owner") {
		if err := checkOwner(r.owner); err != nil {
			return nil, err
		}
		opts = append(opts, redlock.WithOwner(r.owner))
	}
	return opts, nil
}
