package main

import (
	"context"
	"errors"
	"log"
	"os"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

func main() {
	ctx := context.Background()
	locks, err := redlock.Connect(ctx, strings.Split(os.Getenv("REDLOCK_NODES"), ","))
	must(err)
	defer locks.Close()

	if _, err := locks.TryAcquire(ctx, "noted"); !errors.Is(err, redlock.ErrHeld) {
		log.Panicf("the stored lock does not keep a client out: %v", err)
	}
	reader, err := locks.TryAcquire(ctx, "catalog", redlock.WithShared())
	must(err)
	if reader.Token() != 8000000000000000 {
		log.Panicf("a reader that joins the stored list has the token %d", reader.Token())
	}
	must(reader.Release(ctx))

	// A Value keeps a copy of a slice.
	value, buffer := fence.NewValue[[]byte](nil), []byte("stored")
	must(locks.Do(ctx, "value", func(_ context.Context, l *redlock.Lock) error {
		must(value.Write(l.Token(), buffer))
		clear(buffer)
		got, err := value.Read(l.Token())
		if string(got) != "stored" {
			log.Panicf("the value has changed with the caller's buffer: %q", got)
		}
		return err
	}, redlock.WithMaxWait(time.Minute)))
}

func must(err error) {
	if err != nil {
		log.Panic(err)
	}
}
