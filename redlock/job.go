package redlock

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/internal/lockctx"
	"github.com/quorumlock/quorumlock/redlock/internal/calendar"
)

// Cron runs job whenever the clocks of zone match a cron expression, on one of the callers that use the
// same name. For example, "30 2 * * mon-fri" means 02:30 on weekdays. It blocks until ctx is done or the
// client is closed. Call it on every instance of a service, with the same expression and zone.
//
// The five fields are minute, hour, day of the month, month and weekday. Each is a list of *, N and N-M,
// which may end in /STEP. Months and weekdays may have names, such as mon or Monday, and Sunday is 0 or 7.
// L is the month's last day, mon#2 its second Monday, and friL or 5L its last Friday. Either the day of the
// month or the weekday must be * or ?, and the date must occur in every year. Instead of the fields, spec may
// be @hourly, @daily, @weekly, @monthly or @yearly. It can have at most 1,024 bytes. The zone must not be nil
// or the machine's own, [time.Local], which can differ between instances.
//
// A time that daylight saving skips is due when the clocks jump, and a time that occurs twice is due only the
// first time. But a job that runs in every hour keeps its pace. The job receives its due time in zone.
//
// Each due time begins a period, which lasts until the next one. In all other respects, Cron is like
// [Client.Every].
func (c *Client) Cron(ctx context.Context, name, spec string, zone *time.Location,
	job func(ctx context.Context, due time.Time) error, opts ...Option,
) error {
	periods, err := calendar.Cron(spec, zone)
	return c.newSchedule("cron", name, periods, job).serve(ctx, err, opts)
}

// Every runs job in each period, on one of the callers that use the same name. It
// blocks until ctx is done or the client is closed. Call it on every instance of a service, with the
// same period and offset. For a time zone, weekdays or months, use [Client.Cron].
//
// Periods begin offset after each multiple of period, in UTC on the masters' clocks, and due is that
// beginning. For example, 24 h and 3 h mean 03:00 UTC. Multiples count as in [time.Time.Truncate], so
// weeks begin on Monday. Both durations must be whole seconds: the period from 1 s to 31 days, and
// the offset from 0 to less than the period. The instances' wall clocks do not matter, but most of
// the masters that answer must have clocks that are right within ten minutes.
//
// The job runs on the caller's goroutine, under the named lock. Its context carries that lock, so the
// guards of package fence work in it, and acquiring it again without [WithReentrant] is [ErrInvalid]. The
// context is canceled when the lock is lost, or 20 s after a shutdown has begun; see [WithDrain]. The lock
// is extended until the job returns, so a long job delays the next run. To limit a run, pass
// [WithAutoExtend] to Every itself; the client's limit does not apply.
//
// Without [WithJobRetries], a period runs at most once, even if the job fails, panics or is interrupted.
// Every reports each run to [Trace].Job, logs any failure to [slog.Default], and continues with the next
// period. The command "redlock status" shows the last run. If the job calls [runtime.Goexit], as t.Fatal
// does, Every releases the lock and the caller's goroutine exits.
//
// After an outage, a long job or a restart, the current period runs late and periods that have ended
// are skipped and reported. But without retries, a new caller also skips the current period if the masters have
// restarted in it without an append-only file, because they may have lost its run.
//
// A first deployment waits for the next period, because another scheduler may
// have run the current one. So does a start after a whole period without a run, and the other callers
// then skip the current period too. After a change of the schedule, a due time within half a period of the
// last run counts as that run. Between its runs and retries, Every sends nothing to the masters.
//
// The masters record each period in a mark: a lock such as "name@2027-01-05T03:00:00Z", which expires
// after two periods and ten minutes. The name can therefore have at most 491 bytes. If no master that
// answers has the mark, another caller can repeat its period. If that does harm, also insert due as a
// unique key in the job's transaction.
//
// Every never returns nil. It waits for a running job and releases the lock, and its error then
// matches ctx.Err() or [ErrClosed]. Like [Client.Lead], Every keeps waiting through outages and failures
// that an operator can fix, and logs them. It returns [ErrInvalid] at once for bad arguments, including
// [WithShared], [WithSlots], [WithMinHold] and [WithMaxWait], and also logs and traces that error. It
// ignores these four options on the client.
func (c *Client) Every(ctx context.Context, name string, period, offset time.Duration,
	job func(ctx context.Context, due time.Time) error, opts ...Option,
) error {
	periods, err := calendar.Every(period, offset)
	return c.newSchedule("every", name, periods, job).serve(ctx, err, opts)
}

var (
	// jobDefaults overrides the client's options for a job's lock.
	jobDefaults = []Option{
		WithAutoExtend(NoLimit), WithMaxWait(NoLimit), WithExclusive(), WithMinHold(0), waitForOperator,
	}

	// asJobLock also keeps two calls under one outer lock from running their jobs at the same time.
	asJobLock = Option{set: func(s *settings) { s.forJob, s.reentrant = true, false }}
)

func (c *Client) newSchedule(op, name string, periods calendar.Calendar, job func(context.Context, time.Time) error) *schedule {
	name = strings.Clone(name) // the trace may retain it
	return &schedule{
		client: c, op: op, name: name, calendar: periods, job: job, settings: c.core.settings,
		nextWarning: map[string]time.Duration{},
	}
}

// serve takes turns until a shutdown. If badCalendar is not nil, it says why s has no calendar.
func (s *schedule) serve(ctx context.Context, badCalendar error, opts []Option) error {
	if err := s.configure(ctx, badCalendar, opts); err != nil {
		return s.giveUp(err)
	}
	// A drain must not hide the loss of a lock that ctx carries.
	strict := s.settings.drain == 0 || len(lockctx.Locks(ctx)) > 0
	contexts := s.client.core.jobs.Join(ctx, s.name+"\n"+s.calendar.String(), s.settings.clock, s.settings.drain, strict)
	defer contexts.Leave()
	if contexts.IsTwin && contexts.Starting.Err() == nil {
		s.report(slog.LevelError, "redlock: a client has two jobs with one name and schedule", time.Time{}, 0,
			fmt.Errorf("%w: only one of them runs in each period; give each job its own name", ErrNotRun))
	}
	for {
		err := s.takeTurn(contexts.Starting, contexts.Running)
		switch {
		case ctx.Err() != nil:
			return contextError(ctx, s.op, s.name)
		case contexts.Starting.Err() != nil:
			return errClosed
		case err != nil:
			return s.giveUp(err)
		}
		s.settings.clock.Sleep(contexts.Starting, s.pause())
	}
}

// configure applies the call's options. It returns an error that wraps ErrInvalid if the arguments cannot
// describe a job.
func (s *schedule) configure(ctx context.Context, badCalendar error, opts []Option) error {
	opts = slices.Concat(jobDefaults, opts, []Option{asJobLock})
	lock, err := s.client.settingsFor(ctx, s.name, opts)
	if err != nil {
		return err
	}
	s.settings, s.called = lock, lock.clock.Now()
	s.opts = withFaultLog(opts, lock, "redlock: cannot lock a periodic job, and tries again")

	refuse := func(format string, args ...any) error {
		return invalid("%s %q: "+format, append([]any{s.op, s.name}, args...)...)
	}
	switch longest := MaxNameLen - len(keyspace.MarkName("", time.Time{})); {
	case s.job == nil:
		return refuse("the job is nil")
	case badCalendar != nil:
		return refuse("%v", badCalendar)
	case len(s.name) > longest:
		return refuse("the name is %d bytes long; the maximum for a job is %d", len(s.name), longest)
	case !lock.exclusive():
		return refuse("a job has one holder; remove WithShared or WithSlots")
	case lock.minHold != 0:
		return refuse("each period runs only once anyway; remove WithMinHold")
	case lock.maxWait != NoLimit:
		return refuse("the call waits until its context is done; remove WithMaxWait")
	}
	return nil
}

// giveUp reports and returns an error that ends the call before a shutdown. A go statement would drop it.
func (s *schedule) giveUp(err error) error {
	if !s.client.core.Closed() {
		s.report(slog.LevelError, "redlock: a periodic job will never run", time.Time{}, 0, notRunError{err})
	}
	return err
}
