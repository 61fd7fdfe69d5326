// Job is one instance of a service with a job every 3 s. It prints the due time of each of its runs, in
// seconds, and exits after the second run. Its arguments are the masters' URLs. It builds with the last
// release and with the checkout.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

func main() {
	if err := serve(os.Args[1:]); !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
}

func serve(urls []string) error {
	ctx, shutDown := context.WithCancel(context.Background())
	defer shutDown()
	locks, err := redlock.Connect(ctx, urls, redlock.WithTTL(10*time.Minute))
	if err != nil {
		return err
	}
	defer locks.Close()

	runs := 0
	return locks.Every(ctx, "job", 3*time.Second, 0, func(_ context.Context, due time.Time) error {
		fmt.Println(due.Unix())
		if runs++; runs == 2 {
			shutDown()
		}
		return nil
	})
}
