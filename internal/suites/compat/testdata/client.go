// This program is one client in a fleet of mixed releases, and it compiles against every release.
// It reads commands from standard input and prints the lock's token or an error after each one.
package main

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/quorumlock/redlock"
)

var (
	ctx       = context.Background()
	options   []redlock.Option
	client    *redlock.Client
	lock      *redlock.Lock
	questions = map[string]func() int{"slot": func() int { return 0 }}
	commands  = map[string]func() error{
		"acquire": func() (err error) { lock, err = client.Acquire(ctx, "job"); return err },
		"try":     func() (err error) { lock, err = client.TryAcquire(ctx, "job"); return err },
		"extend":  func() error { return lock.Extend(ctx) },
		"check":   func() error { return lock.Err() },
		"release": func() error { return lock.Release(ctx) },
		"again":   func() (err error) { lock.Release(ctx); lock, err = client.Acquire(ctx, "job"); return err },
	}
)

func main() {
	ttl := flag.Duration("ttl", 10*time.Minute, "the lease")
	retry := flag.Duration("retry", 20*time.Millisecond, "the backoff")
	flag.Parse()
	logging.Disable()
	var masters []redis.UniversalClient
	for url := range strings.SplitSeq(os.Getenv("REDLOCK_NODES"), ",") {
		o, err := redis.ParseURL(url)
		if err != nil {
			log.Fatal(err)
		}
		o.MaxRetries, o.DialerRetries = -1, 1
		masters = append(masters, redis.NewClient(o))
	}
	var err error
	client, err = redlock.New(masters, append(options, redlock.WithTTL(*ttl), redlock.WithNodeTimeout(*ttl/3), redlock.WithRetry(*retry, *retry))...)
	if err != nil {
		log.Fatal(err)
	}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		if answer, ok := questions[input.Text()]; ok {
			fmt.Println(answer())
			continue
		}
		switch err := commands[input.Text()](); {
		case err != nil:
			fmt.Printf("%q\n", err)
		case lock == nil:
			fmt.Println(0)
		default:
			fmt.Println(lock.Token())
		}
	}
}
