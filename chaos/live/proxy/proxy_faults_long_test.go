//go:build long

package proxy_test

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/kinds/kindstest"
	"github.com/quorumlock/quorumlock/chaos/live/proxy"
)

// maxHeld is about how many bytes of one connection a proxy holds.
const maxHeld = 1 << 20

// A client that stops waiting for a lost reply must not take the next reply for it.
func TestDropNeverMixesUpRepliesOnEachKind(t *testing.T) {
	kindstest.OnEachMaster(t, func(t *testing.T, m *masters.Master) {
		p := startProxy(t, m.Addr())
		ctx := bounded(t)
		db := redis.NewClient(&redis.Options{
			Addr: p.Addr(), Protocol: 2, MaxRetries: -1, ReadTimeout: 50 * time.Millisecond, PoolSize: 1,
			DisableIdentity: true,
		})
		defer db.Close()
		for i := range 5 {
			p.Drop(proxy.Replies)
			if err := db.Set(ctx, "key", i, 0).Err(); err == nil {
				t.Fatal("a reply that was dropped has arrived")
			}
			p.Release(proxy.Replies)
			// The first attempt may use the connection that is reset.
			got, err := db.Echo(ctx, fmt.Sprint("echo ", i)).Result()
			for err != nil && ctx.Err() == nil {
				got, err = db.Echo(ctx, fmt.Sprint("echo ", i)).Result()
			}
			must(t, err)
			if want := fmt.Sprint("echo ", i); got != want {
				t.Fatalf("got the reply %q, want %q", got, want)
			}
		}
	})
}

func TestDelayKeepsTheOrder(t *testing.T) {
	p, client, server := startConnection(t)
	const delay = 50 * time.Millisecond
	p.Delay(proxy.Requests, delay)
	begun := time.Now()
	send(t, client, "slow")
	awaitStats(t, p, func(s proxy.Stats) bool { return s.Requests.Held == 4 })
	p.Delay(proxy.Requests, 0)
	send(t, client, ", and still first")
	mustReceive(t, server, "slow, and still first")
	if took := time.Since(begun); took < delay {
		t.Errorf("took %v, want at least %v", took, delay)
	}
	mustPass(t, server, client, "fast")
}

func TestHoldStopsReadingWhenTheProxyIsFull(t *testing.T) {
	p, client, server := startConnection(t)
	p.Hold(proxy.Requests)
	all := make([]byte, 32<<20)
	rand.NewChaCha8([32]byte{}).Read(all)
	sent := make(chan error, 1)
	go func() {
		_, err := client.Write(all)
		sent <- err
	}()
	most := int64(0)
	awaitStats(t, p, func(s proxy.Stats) bool {
		most = max(most, s.Requests.Held)
		return s.Requests.Held > maxHeld*9/10
	})
	p.Release(proxy.Requests)
	got := make([]byte, len(all))
	_, err := io.ReadFull(server, got)
	must(t, err)
	must(t, <-sent)
	if !bytes.Equal(got, all) {
		t.Error("the bytes have changed on the way")
	}
	if most > maxHeld*11/10 {
		t.Errorf("%d bytes were held", most)
	}
}

func TestFaultsKeepTheOrderOfBytes(t *testing.T) {
	p, l := startServer(t)
	ctx, cancel := context.WithCancel(bounded(t))
	var faults sync.WaitGroup
	for _, dir := range []proxy.Direction{proxy.Requests, proxy.Replies} {
		faults.Go(func() {
			for ctx.Err() == nil {
				p.Delay(dir, time.Duration(rand.IntN(300))*time.Microsecond)
				p.Hold(dir)
				p.Stats()
				p.Release(dir)
				<-time.After(100 * time.Microsecond)
			}
		})
	}
	defer faults.Wait()
	defer cancel()

	var connections sync.WaitGroup
	for range 4 {
		client, server := dialThrough(t, p, l)
		connections.Go(func() {
			io.Copy(server, server)
			server.Close()
		})
		connections.Go(func() {
			in := bufio.NewReader(client)
			var asking sync.WaitGroup
			defer asking.Wait()
			const lines = 2000
			asking.Go(func() {
				for i := range lines {
					fmt.Fprintf(client, "line %d\n", i)
				}
			})
			for i := range lines {
				got, err := in.ReadString('\n')
				if want := fmt.Sprintf("line %d\n", i); got != want || err != nil {
					t.Errorf("got %q and error %v, want %q", got, err, want)
					return
				}
			}
			client.Close()
		})
	}
	connections.Wait()
}
