// Package gocronlock lets several gocron schedulers share their jobs, so that only one scheduler
// runs each job. If the masters fail, it logs the fault to slog.Default, and works again when they
// are back.
//
// Every machine creates its scheduler with a locker. locks is the client that [redlock.Connect] returns:
//
//	s, err := gocron.NewScheduler(gocron.WithDistributedLocker(gocronlock.NewLocker(locks, time.Minute)))
//	...
//	_, err = s.NewJob(gocron.DurationJob(time.Minute), gocron.NewTask(report), gocron.WithName("report"))
//
// Pass the job's interval to [NewLocker]. If you pass a longer interval, some of the job's runs are
// skipped. If your jobs have different intervals, give each job its own locker with
// [gocron.WithDistributedJobLocker].
//
// # A job that is paused
//
// If a scheduler is paused for longer than its lease, its job later continues beside the next run. To
// protect your data, call [JobLock] on the job's own goroutine, and guard the transaction with a
// fence.Table, here tokens:
//
//	func report(ctx context.Context) error {
//		l, err := gocronlock.JobLock(ctx)
//		if err != nil {
//			return err
//		}
//		ctx, cancel := l.Bind(ctx) // ends with the job or the lock
//		defer cancel()
//		return tokens.Transact(ctx, db, func(tx *sql.Tx) error {
//			return work(ctx, tx)
//		})
//	}
//
// # The elector
//
// The locker would run some kinds of jobs too often, and [NewLocker] lists them. For those, use an
// [Elector], with which one scheduler is the leader and runs all jobs:
//
//	elector := gocronlock.StartElector(ctx, locks, "scheduler")
//	defer elector.Close() // after s.Shutdown and before locks.Close
//	s, err := gocron.NewScheduler(gocron.WithDistributedElector(elector))
//
// The jobs of a paused leader later continue beside those of the next leader. JobLock does not work with
// an elector, so call [redlock.Client.Do] inside the job to guard a transaction. Pass
// [redlock.WithAutoExtend], or the transaction is canceled after one TTL.
package gocronlock
