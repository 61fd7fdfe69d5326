// Redisguard adds 1 to a guarded value under a lock, and prints the sum. Its arguments are the
// masters' URLs, and the first master also stores the value. It builds with the last release and with
// the checkout.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

func main() {
	if err := increment(context.Background(), os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func increment(ctx context.Context, urls []string) error {
	locks, err := redlock.Connect(ctx, urls, redlock.WithTTL(10*time.Minute))
	if err != nil {
		return err
	}
	defer locks.Close()
	options, err := redis.ParseURL(urls[0])
	if err != nil {
		return err
	}
	count := fence.NewRedis(redis.NewClient(options), "count")

	return locks.Do(ctx, "lock:count", func(ctx context.Context, l *redlock.Lock) error {
		text, _, err := count.Get(ctx, l.Token())
		if err != nil {
			return err
		}
		n, _ := strconv.Atoi(text) // 0 if there is no value yet
		fmt.Println(n + 1)
		return count.Set(ctx, l.Token(), strconv.Itoa(n+1))
	})
}
