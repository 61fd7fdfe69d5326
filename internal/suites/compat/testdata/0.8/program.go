package main

import (
	"context"
	"log"
	"os"
	"strings"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

var _ = []redlock.FindingCode{redlock.FindingFailover, redlock.FindingNoMinReplicas, redlock.FindingUntriedFailover}

func main() {
	ctx := context.Background()
	locks, err := redlock.Connect(ctx, strings.Split(os.Getenv("REDLOCK_NODES"), ","))
	must(err)
	defer locks.Close()
	health, err := locks.Check(ctx)
	must(err)
	if m := health.Masters[0]; m.Address != "" || m.Sentinels != nil {
		log.Panicf("a plain master has a group: %+v", m)
	}

	// The release's recipe for a context that ends with the request or the lock.
	l, err := locks.Acquire(ctx, "item")
	must(err)
	work, cancel := context.WithCancel(ctx)
	work = fence.WithLock(work, l.Name(), l.Slot(), l.Token())
	context.AfterFunc(l.Context(), cancel)
	must(work.Err())
	must(l.Release(ctx))
	<-work.Done()
}

func must(err error) {
	if err != nil {
		log.Panic(err)
	}
}
