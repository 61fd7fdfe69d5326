package gocronlock_test

import (
	"context"
	"fmt"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/gocronlock"
)

// Every machine runs this program, but only one of them runs the job.
func ExampleNewLocker() {
	urls := masterstest.ExampleURLs() // replace with your masters' URLs
	locks, err := redlock.Connect(context.Background(), urls)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer locks.Close()
	s, err := gocron.NewScheduler(gocron.WithDistributedLocker(gocronlock.NewLocker(locks, time.Minute)))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer s.Shutdown()

	done := make(chan bool)
	report := func() { fmt.Println("the report is ready"); close(done) }
	_, err = s.NewJob(gocron.OneTimeJob(gocron.OneTimeJobStartImmediately()), gocron.NewTask(report), gocron.WithName("report"))
	if err != nil {
		fmt.Println(err)
		return
	}
	s.Start()
	<-done
	// Output: the report is ready
}
