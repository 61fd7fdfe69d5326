package main

import (
	"context"
	"errors"
	"io/fs"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

const stored = 8000000000000000 // the token of the keys and of the file

var ctx = context.Background()

func main() {
	urls := strings.Split(os.Getenv("REDLOCK_NODES"), ",")
	c := must(redlock.Connect(ctx, urls, redlock.WithTTL(time.Hour), redlock.WithMasterTimeout(10*time.Second), redlock.WithOwner("web-3")))
	storedHolders(c)
	revocation(c)
	sharedEntry(c)
	requestsOfReadersRunTogether(c)
	is(c.Close(), nil)
	guardedFile()
	readsRunTogether()
}

func storedHolders(c *redlock.Client) {
	finished := onlyHolder(c, "daily")
	equal(finished.Owner, "billing")
	equal(finished.Token, stored)
	equal(finished.Finished, true)
	is(c.Revoke(ctx, []redlock.Holder{finished}), nil)
	equal(must(c.Acquire(ctx, "daily")).Token() > stored, true)

	revoked := onlyHolder(c, "stuck")
	equal(revoked.Revoked, true)
	is(c.Revoke(ctx, []redlock.Holder{revoked}, redlock.WithMaxWait(0)), redlock.ErrHeld)
	_, err := c.TryAcquire(ctx, "stuck")
	is(err, redlock.ErrHeld)

	equal(onlyHolder(c, "catalog").Kind, redlock.HolderReader)
	equal(must(c.Acquire(ctx, "catalog", redlock.WithShared())).Token(), stored)

	foreign := onlyHolder(c, "foreign")
	equal(foreign.Kind, redlock.HolderForeign)
	is(c.Revoke(ctx, []redlock.Holder{foreign}), redlock.ErrInvalid)
	equal(must(c.Status(ctx, "unused")).State, redlock.StateFree)
}

func revocation(c *redlock.Client) {
	l := must(c.Acquire(ctx, "job"))
	holder := onlyHolder(c, "job")
	equal(holder.Owner, "web-3")
	equal(holder.Token, l.Token())
	is(c.Revoke(ctx, []redlock.Holder{holder}, redlock.WithMaxWait(0)), redlock.ErrHeld)
	is(l.Extend(ctx), redlock.ErrLost)
	l.Release(ctx)
	next := must(c.Acquire(ctx, "job"))
	is(c.Revoke(ctx, []redlock.Holder{holder}), nil) // never acts on a later grant
	is(next.Extend(ctx), nil)
}

func sharedEntry(c *redlock.Client) {
	first, second := must(c.Acquire(ctx, "prices", redlock.WithShared())), must(c.Acquire(ctx, "prices", redlock.WithShared()))
	equal(second.Token(), first.Token())
	equal(onlyHolder(c, "prices").Token, first.Token())
	is(first.Release(ctx), nil)
	_, err := c.TryAcquire(ctx, "prices")
	is(err, redlock.ErrHeld)
	is(second.Extend(ctx), nil)
	is(second.Release(ctx), nil)
	equal(must(c.Acquire(ctx, "prices")).Token() > first.Token(), true)
}

func requestsOfReadersRunTogether(c *redlock.Client) {
	var arrived, ended sync.WaitGroup
	arrived.Add(2)
	meet := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { arrived.Done(); arrived.Wait() })
	server := httptest.NewServer(fence.Handler(new(fence.Guards), func(*http.Request) string { return "page" }, meet))
	client := &http.Client{Transport: new(fence.Transport)}
	for range 2 {
		l := must(c.Acquire(ctx, "page", redlock.WithShared()))
		req := must(http.NewRequestWithContext(fence.WithToken(l.Context(), l.Token()), http.MethodGet, server.URL, nil))
		ended.Go(func() { equal(must(client.Do(req)).StatusCode, http.StatusOK) })
	}
	ended.Wait()
}

func guardedFile() {
	file := fence.NewFile("report.csv")
	var stale *fence.StaleError
	equal(errors.As(file.Write(stored-1, nil), &stale), true)
	equal(stale.Seen, stored)
	equal(string(must(file.Read(stored))), "old\n")
	is(file.Write(stored+1, []byte("new\n")), nil)
	equal(string(must(os.ReadFile("report.csv"))), "new\n")
	_, err := file.Read(stored)
	is(err, fence.ErrStale)

	missing := fence.NewFile("missing")
	_, err = missing.Read(34)
	is(err, fs.ErrNotExist)
	is(missing.Write(33, nil), fence.ErrStale)
}

func readsRunTogether() {
	var g fence.Guard
	is(g.Read(34, func() error { return g.Read(34, func() error { return nil }) }), nil)
}

func onlyHolder(c *redlock.Client, name string) redlock.Holder {
	status := must(c.Status(ctx, name))
	equal(status.State, redlock.StateHeld)
	equal(len(status.Holders), 1)
	return status.Holders[0]
}

func is(err, want error) {
	if !errors.Is(err, want) {
		log.Panicf("got %v, want %v", err, want)
	}
}

func must[T any](v T, err error) T {
	is(err, nil)
	return v
}

func equal[T comparable](got, want T) {
	if got != want {
		log.Panicf("got %v, want %v", got, want)
	}
}
