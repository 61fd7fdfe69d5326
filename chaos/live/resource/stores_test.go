//go:build long

package resource_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/live/masters/kinds/kindstest"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/chaos/live/proxy"
	"github.com/quorumlock/quorumlock/chaos/live/resource"
	"github.com/quorumlock/quorumlock/internal/postgres"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/internal/testenv/testnet"
)

var (
	bounded = testenv.Bounded
	must    = testenv.NoError
)

func TestStoresGuardTheirValuesOnEachKind(t *testing.T) {
	test := func(t *testing.T, stores resource.Stores) {
		t.Run("like the store in memory", func(t *testing.T) { behavesLikeMemory(t, stores) })
		t.Run("without losing concurrent updates", func(t *testing.T) { keepsConcurrentUpdates(t, stores) })
		t.Run("and refuse an unknown guard", func(t *testing.T) { refusesAnUnknownGuard(t, stores) })
	}
	t.Run("redis", func(t *testing.T) {
		kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
			m := masterstest.Start(t, c)[0]
			stores, err := resource.Redis(m.URL(m.Addr()), "test")
			must(t, err)
			test(t, stores)
			must(t, stores.Close())
			if keys := masterstest.Do(t, m.Client(), "DBSIZE"); keys != "0" {
				t.Errorf("%s keys are left", keys)
			}
		})
	})
	t.Run("file", func(t *testing.T) {
		stores, err := resource.Files()
		must(t, err)
		t.Cleanup(func() { must(t, stores.Close()) })
		test(t, stores)
	})
	t.Run("postgres", func(t *testing.T) {
		if _, err := postgres.Programs(); err != nil {
			testenv.Missing(t, err.Error())
		}
		stores, err := resource.StartPostgres(bounded(t))
		must(t, err)
		t.Cleanup(func() { must(t, stores.Close()) })
		test(t, stores)
	})
}

// behavesLikeMemory applies the same operations to a store in memory, whose guards package chaos tests.
func behavesLikeMemory(t *testing.T, stores resource.Stores) {
	for _, guard := range chaos.AllGuards() {
		refused := 0
		rapid.Check(t, func(rt *rapid.T) {
			start := rapid.IntRange(0, 3).Draw(rt, "value")
			model := chaos.NewMemory(guard, start)
			real, err := stores.New(bounded(t), guard, start)
			if err != nil {
				rt.Fatal(err)
			}
			// Small tokens, and the largest that a Lua number can represent.
			token := rapid.OneOf(rapid.Int64Range(0, 4), rapid.Int64Range(1<<53-4, 1<<53-1))
			version := rapid.IntRange(0, 4)
			for range rapid.IntRange(1, 12).Draw(rt, "operations") {
				token := token.Draw(rt, "token")
				var want, got error
				if rapid.Bool().Draw(rt, "write") {
					base := chaos.Snapshot{Version: version.Draw(rt, "version")}
					value := rapid.IntRange(0, 1<<40).Draw(rt, "value")
					want, got = model.Write(token, base, value), real.Write(token, base, value)
				} else {
					var found, there chaos.Snapshot
					found, want = model.Read(token)
					there, got = real.Read(token)
					if found != there {
						rt.Fatalf("the value is %+v, and that of the model %+v", there, found)
					}
				}
				if fmt.Sprint(got) != fmt.Sprint(want) {
					rt.Fatalf("the error is %v, and that of the model %v", got, want)
				}
				if errors.Is(got, chaos.ErrStale) {
					refused++
				}
			}
		})
		if refused == 0 && guard != chaos.NoGuard {
			t.Errorf("guard %s has refused nothing, so the test has not compared refusals", guard)
		}
	}
}

// keepsConcurrentUpdates tests the two guards that accept no write of a client that has read an older value.
func keepsConcurrentUpdates(t *testing.T, stores resource.Stores) {
	const clients, rounds = 8, 25
	for _, guard := range []chaos.Guard{chaos.GuardReadsWrites, chaos.GuardCAS} {
		store, err := stores.New(bounded(t), guard, 0)
		must(t, err)
		var last, accepted atomic.Int64
		var all sync.WaitGroup
		for range clients {
			all.Go(func() {
				for range rounds {
					token := last.Add(1)
					found, err := store.Read(token)
					if err == nil {
						err = store.Write(token, found, found.Value+1)
					}
					switch {
					case err == nil:
						accepted.Add(1)
					case !errors.Is(err, chaos.ErrStale):
						t.Error(err)
					}
				}
			})
		}
		all.Wait()
		found, err := store.Read(last.Add(1))
		if err != nil || int64(found.Value) != accepted.Load() || found.Value == 0 {
			t.Errorf("guard %s: %d increments were acknowledged, and the value is %+v, %v", guard, accepted.Load(), found, err)
		}
	}
}

func refusesAnUnknownGuard(t *testing.T, stores resource.Stores) {
	if _, err := stores.New(bounded(t), "hope", 0); err == nil || !strings.Contains(err.Error(), "hope") {
		t.Errorf("the error is %v", err)
	}
}

func TestOpenPostgresAcceptsOptionalTLS(t *testing.T) {
	if _, err := postgres.Programs(); err != nil {
		testenv.Missing(t, err.Error())
	}
	server, err := postgres.Start(bounded(t))
	testenv.NoError(t, err)
	defer server.Close()
	stores, err := resource.OpenPostgres(bounded(t), server.URL()+" sslmode=prefer")
	testenv.NoError(t, err)
	testenv.NoError(t, stores.Close())
}

func TestOnlyAnExistingDatabaseFollowsPGSERVICE(t *testing.T) {
	if _, err := postgres.Programs(); err != nil {
		testenv.Missing(t, err.Error())
	}
	services := filepath.Join(t.TempDir(), "services")
	testenv.NoError(t, os.WriteFile(services, []byte("[mine]\ndbname=of_the_service\n"), 0o600))
	t.Setenv("PGSERVICEFILE", services)
	t.Setenv("PGSERVICE", "mine")

	own, err := resource.StartPostgres(bounded(t))
	testenv.NoError(t, err)
	testenv.NoError(t, own.Close())

	server, err := postgres.Start(bounded(t))
	testenv.NoError(t, err)
	defer server.Close()
	_, err = resource.OpenPostgres(bounded(t), strings.Replace(server.URL(), "dbname=postgres", "target_session_attrs=read-write", 1))
	testenv.ErrorContains(t, err, `database "of_the_service" does not exist`)
}

func TestOpenPostgresHidesThePassword(t *testing.T) {
	for _, url := range []string{
		"postgres://user:secret@" + testnet.UnusedAddr(t) + "/db?connect_timeout=1", "postgres://user:secret@127.0.0.1:port/db", "user=u password=secret bogus",
	} {
		if _, err := resource.OpenPostgres(bounded(t), url); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("the error is %v", err)
		}
	}
}

func TestWriteIsNotRepeatedWhenItsReplyIsLost(t *testing.T) {
	m := masterstest.Start(t, masters.Config{Kind: embedded.Kind, N: 1})[0]
	p, err := proxy.New(m.Addr())
	must(t, err)
	t.Cleanup(func() { p.Close() })
	stores, err := resource.Redis(m.URL(p.Addr()), "test")
	must(t, err)
	t.Cleanup(func() { stores.Close() })
	store, err := stores.New(bounded(t), chaos.NoGuard, 0)
	must(t, err)
	must(t, store.Write(1, chaos.Snapshot{}, 7)) // Redis has the script from now on
	p.LoseReply()
	if err := store.Write(1, chaos.Snapshot{}, 8); err == nil || errors.Is(err, chaos.ErrStale) {
		t.Errorf("the error is %v", err)
	}
	if found, err := store.Read(1); err != nil || found != (chaos.Snapshot{Value: 8, Version: 2}) {
		t.Errorf("it is %+v, %v", found, err)
	}
}

func TestOperationsFailWhenTheValueWasDeleted(t *testing.T) {
	m := masterstest.Start(t, masters.Config{Kind: embedded.Kind, N: 1})[0]
	stores, err := resource.Redis(m.URL(m.Addr()), "test")
	must(t, err)
	t.Cleanup(func() { stores.Close() })
	store, err := stores.New(bounded(t), chaos.NoGuard, 0)
	must(t, err)
	masterstest.Do(t, m.Client(), "FLUSHALL")
	if err := store.Write(1, chaos.Snapshot{}, 1); err == nil || errors.Is(err, chaos.ErrStale) {
		t.Errorf("a write: %v", err)
	}
	if found, err := store.Read(1); err == nil {
		t.Errorf("a read finds %+v", found)
	}
}
